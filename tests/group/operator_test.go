package group

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/cli/mqadmin"
	"github.com/castor-mq/castor/internal/server/dev"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// This file holds what an operator does to a cluster.

// mqadmin runs a command line, and returns its output and whether it has succeeded.
func (f *fixture) mqadmin(line string) (string, bool) {
	var out strings.Builder
	exit := mqadmin.Main(f.T.Context(), append(strings.Fields(line), "-n", f.Names), &out, &out)
	return out.String(), exit == 0
}

func (f *fixture) mustAdmin(line string) {
	f.T.Helper()
	if out, ok := f.mqadmin(line); !ok {
		f.T.Fatalf("mqadmin %s: %s", line, out)
	}
}

// awaitOutput repeats a command until its output matches, and returns the match.
func (f *fixture) awaitOutput(line, pattern string) (match string) {
	f.T.Helper()
	check.Until(f.T, "mqadmin "+line+" prints "+pattern, func() (any, bool) {
		out, _ := f.mqadmin(line)
		match = regexp.MustCompile(pattern).FindString(out)
		return out, match != ""
	})
	return match
}

// wayOut waits until status prints the command that accepts a loss.
func (f *fixture) wayOut() string {
	f.T.Helper()
	return f.awaitOutput("status", `electMaster -c .* --acceptLoss`)
}

// healthy waits until status finds no problem, and all of n replicas acknowledge.
func (f *fixture) healthy(n int) {
	f.T.Helper()
	f.awaitOutput("status --json", fmt.Sprintf(`(?s)"healthy": ?true.*all %d replicas`, n))
}

// startFixed starts a group whose brokers keep their addresses when they restart.
func startFixed(t *testing.T, n int, keys map[string]string) *fixture {
	t.Helper()
	o := testcluster.Options{Controllers: 3, Brokers: n, Keys: keys, FixedPorts: true}
	return &fixture{testcluster.Start(t, o)}
}

// roles returns the master and the other brokers.
func (f *fixture) roles() (master *dev.Server, others []*dev.Server) {
	f.T.Helper()
	master = f.Broker(f.AwaitMaster(""))
	return master, slices.DeleteFunc(slices.Clone(f.Brokers), func(b *dev.Server) bool { return b == master })
}

// put sends messages to queue 0 of topic T, as soon as the broker takes them.
func (f *fixture) put(b *dev.Server, texts ...string) {
	f.T.Helper()
	for _, text := range texts {
		f.until("the broker takes "+text, func() bool { return f.send(b.Addr, "T", 0, text) == nil })
	}
}

// wantEverywhere makes each broker master in turn, so that it answers from its own log.
func (f *fixture) wantEverywhere(brokers []*dev.Server, want ...string) {
	f.T.Helper()
	for _, b := range brokers {
		f.healthy(len(brokers))
		f.elect(b)
		if got := f.texts(b.Addr, "T", 0); !slices.Equal(got, want) {
			f.T.Errorf("%s holds %q, want %q", b.Addr, got, want)
		}
	}
}

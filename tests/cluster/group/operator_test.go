package group

import (
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/backupcmd"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/app/server/child"
	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// This file holds what an operator does to a cluster.

// env is the environment of a tool that reaches the cluster.
func (f *fixture) env(out io.Writer) cli.Env {
	return cli.Env{Getenv: func(string) string { return "" }, Stdout: out, Stderr: out, Net: f.Net}
}

// backUp saves the group in a file, and returns its path.
func (f *fixture) backUp() string {
	f.T.Helper()
	file := filepath.Join(f.T.TempDir(), "backup")
	args := []string{"-n", f.Names, "-g", dev.Group, "-o", file}
	check.NoError(f.T, backupcmd.BackupIn(f.T.Context(), f.Net, args, io.Discard, io.Discard))
	return file
}

// restore fills the empty store of a broker from a backup, and starts the broker.
func (f *fixture) restore(b *dev.Server, file string) {
	f.T.Helper()
	check.NoError(f.T, child.WriteConfig(file+".conf", b.Conf))
	args := []string{"-i", file, "-c", file + ".conf"}
	check.NoError(f.T, backupcmd.Restore(f.T.Context(), args, nil, nil, io.Discard))
	f.Restart(b)
}

// mqadmin runs a command line, and returns its output and whether it has succeeded.
func (f *fixture) mqadmin(line string) (string, bool) {
	var out strings.Builder
	exit := mqadmin.MainIn(f.T.Context(), f.env(&out), append(strings.Fields(line), "-n", f.Names))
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

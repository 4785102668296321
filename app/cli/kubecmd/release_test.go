package kubecmd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/clustercmd"
	"github.com/castor-mq/castor/app/cli/groupcmd"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// castor runs a command line whose words have no blanks, and returns both of its outputs.
func castor(t *testing.T, variables settings, network netw.Network, line string) (exit int, output string) {
	var out strings.Builder
	env := cli.Env{
		Getenv: func(name string) string { return variables[name] }, Stdin: strings.NewReader("hello\n"),
		Stdout: &out, Stderr: &out, Net: network,
	}
	program := cli.Command{Name: "castor", Sub: append(clustercmd.Commands(env),
		cli.Command{Name: "kube", Sub: Commands(env)}, cli.Command{Name: "group", Sub: groupcmd.Commands(env)},
		cli.Command{Name: "host", Sub: []cli.Command{clustercmd.HostListCommand(env)}},
		cli.Command{Name: "admin", OwnHelp: true, Run: func(ctx context.Context, args []string) error {
			return &cli.Exit{Code: mqadmin.MainIn(ctx, env, args)}
		}})}
	exit = program.Main(t.Context(), strings.Fields(strings.ReplaceAll(line, "'", "")), &out, &out)
	return exit, out.String()
}

// release is a cluster whose brokers run as the chart's pods do.
type release struct {
	*testcluster.Cluster
	t         *testing.T
	variables settings
}

// install starts broker-a. Its last pod is the master, and Brokers begins with that one.
func install(t *testing.T, replicas int, keys settings) *release {
	c := testcluster.Start(t, testcluster.Options{Controllers: 3, Keys: keys})
	r := &release{c, t, settings{"NAMESRV_ADDR": c.Names}}
	for i := range replicas {
		r.addPod("broker-a", replicas-1-i)
		r.AwaitInSync(i + 1)
	}
	if replicas > 0 {
		r.sends()
	}
	return r
}

func (r *release) addPod(group string, ordinal int) *testcluster.Server {
	r.t.Setenv("CASTOR_NAMESPACE", "mq")
	r.t.Setenv("CASTOR_POD", fmt.Sprintf("mq-%s-%d", group, ordinal))
	r.t.Setenv("CASTOR_NODE", fmt.Sprint("node-", ordinal))
	defer r.t.Setenv("CASTOR_POD", "")
	return r.AddBroker(settings{"brokerName": group, "brokerZone": fmt.Sprint("zone-", ordinal)})
}

// expect runs a command once, and returns its output.
func (r *release) expect(line string, exit int, texts ...string) string {
	r.t.Helper()
	got, out := castor(r.t, r.variables, r.Net, line)
	for _, text := range append(texts, "") {
		if got != exit || !strings.Contains(out, text) {
			r.t.Fatalf("castor %s: want the exit code %d and %q, got %d:\n%s", line, exit, text, got, out)
		}
	}
	return out
}

// await repeats a command until its output has a text.
func (r *release) await(line, text string) (out string) {
	r.t.Helper()
	check.Until(r.t, "castor "+line+" says "+text, func() (any, bool) {
		_, out = castor(r.t, r.variables, r.Net, line)
		return out, strings.Contains(out, text)
	})
	return out
}

// obey runs the commands that a check has printed.
func (r *release) obey(output string) {
	r.t.Helper()
	for line := range strings.Lines(output) {
		if command, ok := strings.CutPrefix(line, "    EXEC castor "); ok {
			r.expect(command, 0)
		}
	}
}

// sends waits until a message is acknowledged and delivered.
func (r *release) sends() {
	r.t.Helper()
	r.await("status", "a message was sent and read back: broker-a")
}

// config returns the flag for a file with the keys of a server, and some changes.
func (r *release) config(set string, s *testcluster.Server, changes settings) string {
	var text []byte
	for key, value := range testcluster.Merge(s.Conf, changes) {
		text = conf.AppendProperty(text, key, value)
	}
	path := filepath.Join(r.t.TempDir(), "castor.conf")
	check.NoError(r.t, os.WriteFile(path, text, 0o600))
	return " -config " + set + "=" + path
}

package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// notReading lists the commands that run a server, change something, or make a file for another program.
// Every other command counts as one that only reads.
var notReading = []string{
	"dev", "server", "namesrv", "broker", "controller", "container", "proxy", "console", "shutdown", "mirror",
	"init", "host drain", "host resume", "host replace", "group add", "group retire", "group rebalance",
	"apply", "mirror offsets", "store export", "store import", "store accept-loss",
	"topic create", "topic update", "topic delete", "consumer create", "consumer update", "consumer delete",
	"user create", "user update", "user delete", "config set", "topic move",
	"user deny", "quota set", "quota delete", "deadletter export",
	"bundle", "backup", "completion", "scripts", "site switch", "site revive", "site rejoin",
	"rotate authority", "rotate secret", "rotate inner", "rotate key",
}

func TestEveryReadingCommandTakesJSON(t *testing.T) {
	for _, path := range helpPaths(program()) {
		flags := program().Resolve(path).Flags(t.Context())
		if name := strings.Join(path, " "); flags != nil && flags.Lookup("json") == nil &&
			!slices.Contains(notReading, name) {
			t.Errorf("castor %s needs cli.JSONFlag, or a place in notReading", name)
		}
	}
}

// stdoutOf runs a command line, and returns what it has written to the standard output of the process.
func stdoutOf(t *testing.T, line string) (exit int, stdout string) {
	file := check.Must(os.Create(filepath.Join(t.TempDir(), "stdout")))
	defer file.Close()
	defer func(old *os.File) { os.Stdout = old }(os.Stdout)
	os.Stdout = file
	exit, _, _ = runCastor(t, strings.Fields(line)...)
	return exit, string(check.Must(os.ReadFile(file.Name())))
}

// The packages of cold and mirror status test those.
func TestReadingCommandsPrintJSON(t *testing.T) {
	servers := testcluster.Start(t, testcluster.Options{
		Brokers: 1, Keys: testcluster.Keys{"mappedFileSizeCommitLog": "8388608"},
	})
	t.Setenv("NAMESRV_ADDR", servers.Names)
	t.Chdir(t.TempDir())
	broker := servers.Brokers[0]
	servers.AwaitRoute(dev.Group)
	check.NoError(t, runMqadmin(t, "updateTopic -c DefaultCluster -t T -r 1 -w 1"))
	servers.AwaitRoute("T")
	check.NoError(t, runMqadmin(t, "sendMessage -t T -p text -k key"))
	check.NoError(t, castor(t, "backup -o saved -b "+broker.Addr))
	expect := func(line string, wantExit int, parts ...string) {
		t.Helper()
		textExit, _ := stdoutOf(t, line)
		exit, out := stdoutOf(t, line+" --json")
		invalid := func(text string) bool { return !json.Valid([]byte(text)) }
		valid := !invalid(out) || !slices.ContainsFunc(slices.Collect(strings.Lines(out)), invalid)
		lacks := func(part string) bool { return !strings.Contains(out, part) }
		if exit != wantExit || textExit != exit || !valid || slices.ContainsFunc(parts, lacks) {
			t.Errorf("%s: exit codes %d and %d, want %d and %q in\n%s", line, textExit, exit, wantExit, parts, out)
		}
	}
	expect("version", 0, `"formatLevel":8`)
	expect("status", 0, `"healthy": true`)
	expect("find key -topic T", 0, `"T"`)
	expect("history", 0, `"Topic:T"`)
	expect("consume T", 0, `"body":"text"`)
	expect("export", 0, `"topics":{"T":{`, `"queues":1`)
	expect("chaos -list", 0, `"description":"`)
	expect("restore -check -i saved", 0, `"brokerName":"broker-a"`, `"logStart":0`)
	expect("doctor -b "+broker.Addr, 0, `"name":"broker-a"`, `"minOffset":0`, `"problems":[]`, `"store":null`)
	check.NoError(t, runMqadmin(t, "updateBrokerConfig -k brokerPermission -v 4 -b "+broker.Addr))
	expect("doctor -b "+broker.Addr, 1, `brokerPermission is 4`)
	check.NoError(t, os.WriteFile("keys", []byte("mappedFileSizeCommitLog=8388608"), 0o600))
	check.NoError(t, castor(t, "restore -i saved -c keys -dir copy"))
	expect("doctor -c keys -dir copy", 0, `"broker":null`, `"dir":"`, `"problems":[]`, `"segments":1`)
	for _, line := range []string{"restore -i saved -dir other -json", "chaos -json"} {
		if err := castor(t, line); err == nil || !strings.Contains(err.Error(), "-json") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

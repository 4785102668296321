package main

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/app/cli"
	"github.com/castor-mq/castor/internal/app/cli/mqadmin"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// helpAndFlags returns the help text of a command, and the flags that its parser takes. Those that
// need a value end in "=".
func helpAndFlags(t *testing.T, command string) (help string, taken map[string]bool) {
	args, suffix := strings.Fields(command+" -h"), map[bool]string{false: "="}
	in := program().Resolve(args)
	taken = map[string]bool{}
	var out strings.Builder
	if in.OwnHelp {
		check.Equal(t, command+": exit code", mqadmin.Main(t.Context(), in.Args, &out, &out), 0)
		for _, o := range (&cli.Command{Sub: in.OwnSub()}).Resolve(in.Args).Options {
			taken[o.Name+suffix[o.Switch]] = true
		}
		return out.String(), taken
	}
	if len(in.Args) > 1 {
		t.Fatalf("castor %s is gone", command)
	}
	check.Equal(t, command+": exit code", program().Main(t.Context(), args, &out, &out), 0)
	if flags := in.Flags(t.Context()); flags != nil {
		flags.VisitAll(func(f *flag.Flag) { taken["-"+f.Name+suffix[cli.IsSwitch(f)]] = true })
	}
	return out.String(), taken
}

// commandsBelow returns the words that lead to each command for users, with those of mqadmin.
func commandsBelow(prefix string, commands []cli.Command) (all []string) {
	for _, c := range commands {
		if c.OwnSub != nil {
			c.Sub = c.OwnSub()
		}
		if c.Brief != "" {
			all = append(append(all, prefix+c.Name), commandsBelow(prefix+c.Name+" ", c.Sub)...)
		}
	}
	return all
}

func TestTheListOfAReleaseGetsEveryCommand(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip(err)
	}
	path := filepath.Join(t.TempDir(), "list")
	check.NoError(t, os.WriteFile(path, []byte("former: -x=\n"), 0o600))
	script := exec.CommandContext(t.Context(), "../../scripts/commands.py", testcluster.Binary(t), path)
	script.Stderr = t.Output()
	check.NoError(t, script.Run())
	list := "\n" + string(check.Must(os.ReadFile(path)))
	check.Equal(t, "an earlier release's line stays", strings.Contains(list, "\nformer: -x=\n"), true)
	for _, command := range commandsBelow("", program().Sub) {
		if !strings.Contains(list, "\n"+command+":") {
			t.Errorf("scripts/commands.py does not find castor %s", command)
		}
	}
}

// scripts/commands.py writes the list from the released binaries, and describes it.
func TestReleasedCommandLinesAreTakenAndShown(t *testing.T) {
	shows := func(help, word string) bool {
		return regexp.MustCompile(`[\s\[|,]` + regexp.QuoteMeta(word) + `[\s\],)]`).MatchString(help)
	}
	for line := range strings.Lines(string(check.Must(os.ReadFile("testdata/released.txt")))) {
		command, flags, _ := strings.Cut(line, ":")
		last := strings.LastIndex(command, " ") + 1
		if parent, _ := helpAndFlags(t, command[:last]); !shows(parent, command[last:]) {
			t.Errorf("castor %s is not listed", command)
		}
		help, taken := helpAndFlags(t, command)
		for name := range strings.FieldsSeq(flags) {
			if !taken[name] && !strings.HasSuffix(name, "?") {
				t.Errorf("castor %s does not take %s", command, name)
			}
			if !shows(help, strings.TrimRight(name, "=?")) {
				t.Errorf("castor %s -h does not show %s", command, name)
			}
		}
	}
}

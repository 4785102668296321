package main

import (
	"context"
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/testkit/manual"
)

func runCastor(t *testing.T, args ...string) (exit int, stdout, stderr string) {
	var out, errOut strings.Builder
	return program().Main(t.Context(), args, &out, &errOut), out.String(), errOut.String()
}

// helpPaths returns the words that lead to each command. Package admin tests mqadmin's.
func helpPaths(c *cli.Command) [][]string {
	paths := [][]string{nil}
	for _, sub := range c.Sub {
		if sub.Brief != "" && !sub.OwnHelp {
			for _, path := range helpPaths(&sub) {
				paths = append(paths, append([]string{sub.Name}, path...))
			}
		}
	}
	return paths
}

func TestEveryHelpTextHasAnExampleThatParses(t *testing.T) {
	for _, path := range helpPaths(program()) {
		exit, help, stderr := runCastor(t, append(slices.Clone(path), "-h")...)
		_, example, _ := strings.Cut(help, "\nExample:\n")
		if exit != 0 || stderr != "" || !strings.Contains(example, "castor "+strings.Join(path, " ")) {
			t.Errorf("%q: exit code %d, stderr %q, example %q", path, exit, stderr, example)
		}
		for _, args := range [][]string{append([]string{"help"}, path...), append(slices.Clone(path), "--help")} {
			if exit, again, _ := runCastor(t, args...); exit != 0 || again != help {
				t.Errorf("%q: exit code %d, and another text than for -h", args, exit)
			}
		}
		for _, line := range manual.Commands(map[string]string{"help": "```\n" + example + "```"}) {
			in := program().Resolve(line.Args)
			if _, err := cli.ParseOperands(flagsOf(t, in), in.Args, in.Operands); err != nil {
				t.Errorf("%v: %v", line, err)
			}
		}
	}
}

// Every server builds the table, and keeps the pages that this has touched. It once took 470 KiB.
func TestTableOfCommandsIsSmall(t *testing.T) {
	if n := testing.AllocsPerRun(10, func() { program() }); n > 200 {
		t.Errorf("the table takes %.0f allocations", n)
	}
}

func TestEveryCommandIsInOneSection(t *testing.T) {
	var listed, commands []string
	for _, section := range sections {
		listed = append(listed, strings.Fields(section.Names)...)
	}
	for _, c := range program().Sub {
		if c.Brief != "" {
			commands = append(commands, c.Name)
		}
	}
	slices.Sort(listed)
	if slices.Sort(commands); !slices.Equal(listed, commands) {
		t.Errorf("the sections list %q, but the commands are %q", listed, commands)
	}
}

// Only -n has the same meaning wherever it appears.
func TestEveryFlagOfOneLetterHasALongName(t *testing.T) {
	for _, path := range helpPaths(program()) {
		if flags := program().Resolve(path).Flags(t.Context()); flags != nil {
			flags.VisitAll(func(f *flag.Flag) {
				if len(f.Name) == 1 && f.Name != "n" && !strings.HasPrefix(f.Usage, "short for") {
					t.Errorf("%q: -%s needs cli.Long", path, f.Name)
				}
			})
		}
	}
}

func TestEveryCommandThatTakesNameServersGetsTheProfile(t *testing.T) {
	usual := flag.NewFlagSet("", flag.ContinueOnError)
	cli.NameServerFlag(usual)
	for _, path := range helpPaths(program()) {
		flags := program().Resolve(path).Flags(t.Context())
		connects := flags != nil && flags.Lookup("n") != nil && flags.Lookup("n").Usage == usual.Lookup("n").Usage
		if connects && !usesProfile(program(), path) {
			t.Errorf("%q is not in profileUsers", path)
		}
	}
}

func flagsOf(t *testing.T, in cli.Invocation) *flag.FlagSet {
	flags := in.Flags(t.Context())
	if flags == nil {
		t.Fatalf("%q does not return its flags", in.Path)
	}
	return flags
}

func TestMistypedNamesGetASuggestion(t *testing.T) {
	for line, want := range map[string]string{
		"stauts": `"status"?`, "group retier x": `"retire"?`, "store exprot": `"export"?`, "bench sned": `"send"?`,
		"mirror ofsets": `"offsets"?`, "cold lsit": `"list"?`, "shutdown brokr": `"broker"?`,
		"completion zhs": `"zsh"?`, "consume T -folow": `"-follow"?`, "broker --log-levle x": `"-log-level"?`,
		"backup -O x": `"-o"?`, "bench send --secnds 1": `"-seconds"?`, "store": "export, import",
		"topicList": `"mqadmin topicList"?`,
	} {
		if exit, stdout, stderr := runCastor(t, strings.Fields(line)...); exit == 0 || stdout != "" ||
			!strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, %q, %q", line, exit, stdout, stderr)
		}
	}
}

func TestCompletion(t *testing.T) {
	lookup := func(_ context.Context, nameServers string, kind cli.Kind) []string {
		return []string{string(kind) + "." + nameServers}
	}
	for line, want := range map[string]string{
		"con": "controller container console consume consumer config", "chaos": "chaos", "help sta": "status",
		"group re": "retire rebalance", "mirror ": "status offsets", "mirror -to": "-to -to-cluster -topics",
		"mirror offsets -re": "-rewind", "consume --f": "--f --follow --from", "consume -json ": "topic.",
		"consume -n 'h1' T -group ": "group.h1", "group retire ": "brokername.", "shutdown na": "namesrv",
		"broker -c ": "files", "bundle -o ": "files", "status -j": "-json", "version -": "-json",
		"mqadmin topicR": "topicRoute", "admin help topicR": "topicRoute", "mqadmin TOPICROUTE --l": "--list",
		"mqadmin deleteSubGroup -n=h2 -g ": "group.h2", "mqadmin deleteTopic -t T -c ": "cluster.",
		"topic show ": "topic.", "consumer update ": "group.", "user delete ": "user.", "host drain ": "host.",
		"user create x -produce ": "topic.", "config set a=1 fileRes": "fileReservedTime",
		"consumer reset g -to ": "earliest latest", "deadletter list ": "group.", "missed resend g -t ": "topic.",
		"quota set U": "User:user.", "quota set User:u bytes": "bytesIn bytesOut", "user deny u -group ": "group.",
		"config get fileRes": "fileReservedTime", "export -like ": "brokername.",
		"mqadmin updateTopicList -f ": "files", `consume -n a|b topic.a\|`: "topic.a|b",
	} {
		candidates, ok := program().Complete(t.Context(), strings.Split(line, " "), lookup)
		var got []string
		for _, c := range candidates {
			got = append(got, c.Word)
		}
		if !ok {
			got = append(got, "files")
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
	}
}

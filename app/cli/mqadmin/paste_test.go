package mqadmin

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
)

// awkwardNames has every character in every position, since the name of an LMQ and the key of a message
// may have any. Only NUL is missing, which no argument of a program can hold.
func awkwardNames() []string {
	names := strings.Fields(`-- --- -h --help -g -t -topic -topic=a --group -gA -tOrders -yes -1 -json help a=b =ls a=~
		~root %1 %s %RETRY%a|id $HOME $(id) a;id {a,b} [a] !! "a" '' a'b\' \n #a`)
	characters := strings.Split("é订\u0085\u009b\u00a0\u2028\u202e", "")
	for c := 1; c < 256; c++ {
		characters = append(characters, string([]byte{byte(c)}))
	}
	for _, c := range characters {
		names = append(names, c, c+c, c+"a", "a"+c+"b", "a"+c, "-"+c, c+"a"+c)
	}
	return names
}

// inEachShell pastes the line of each name, and passes the arguments that arrive to verify.
func inEachShell(
	t *testing.T, line func(name string) cmdline.Line, verify func(t *testing.T, name string, args []string),
) {
	for _, shell := range []string{"bash", "zsh", "sh"} {
		t.Run(shell, func(t *testing.T) {
			names := awkwardNames()
			var lines []string
			for _, name := range names {
				lines = append(lines, line(name).String())
			}
			for i, args := range manual.Paste(t, shell, lines...) {
				check.Equal(t, printable.Name(lines[i])+" is visible", printable.IsVisible(lines[i]), true)
				mayLackEscapes := shell == "sh" && strings.Contains(lines[i], `$'`) && strings.Contains(lines[i], `\`)
				if !mayLackEscapes {
					verify(t, names[i], args)
				}
			}
		})
	}
}

func TestCastorGetsExactlyTheNamesOfAPrintedCommand(t *testing.T) {
	inEachShell(t, func(name string) cmdline.Line {
		return cmdline.Build("castor %s -topic %s -set k=%s", []string{"a", name, "b", name}, name, name).With("-yes")
	}, func(t *testing.T, name string, args []string) {
		flags := flag.NewFlagSet("castor", flag.ContinueOnError)
		topic, set, yes := flags.String("topic", "", ""), flags.String("set", "", ""), flags.Bool("yes", false, "")
		operands, err := cli.ParseOperands(flags, args, "NAME...")
		got := append(operands, *topic, *set, fmt.Sprint(*yes))
		if !slices.Equal(got, []string{"a", name, "b", name, name, "k=" + name, "true"}) {
			t.Errorf("%q arrives as %q: %v", name, got, err)
		}
	})
}

func TestMqadminGetsExactlyTheNamesOfAPrintedCommand(t *testing.T) {
	inEachShell(t, func(name string) cmdline.Line {
		return cmdline.Build("mqadmin undoResetOffset -g %s --topic %s", name, name)
	}, func(t *testing.T, name string, args []string) {
		if javaTrim(name) != name { // No command line can give mqadmin such a name.
			return
		}
		given, warnings, err := parse(findCommand(args[0]), args[1:])
		if given["g"] != name || given["t"] != name || len(given) != 2 {
			t.Errorf("%q arrives as %q: %q, %v", name, given, warnings, err)
		}
	})
}

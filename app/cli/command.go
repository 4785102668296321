// Package cli is what the commands of castor and mqadmin have in common: help texts, flags,
// completion, times, questions, and the way to a cluster.
//
// A command defines its flags in its Run function and passes them to Parse. For -h, Parse returns
// them in a *Help instead of printing them. The help text, the completion and the tests of the
// examples all get the flags in this way, so they cannot differ from those that the command takes.
package cli

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/cluster"
)

// Command is a program, a command or a subcommand.
type Command struct {
	Name     string
	Alias    string // RocketMQ's name: a script, a link or a subcommand.
	Brief    string // If it is empty, the command is not for users.
	Operands string // What it takes besides flags, as in "TOPIC" or "bash|zsh|fish".
	Details  string // Paragraphs of the help text.
	Example  string // Lines for a shell.
	Sub      []Command
	// Sections groups Sub in the help text. Without it, they are one list.
	Sections []Section
	// Optional says that the command also runs without a subcommand.
	Optional bool
	// Run gets the words after Name. If it is nil, the parent's Run gets Name too.
	Run func(ctx context.Context, args []string) error
	// Options replaces the flags in the completion of a command that has a parser of its own.
	// Such a command also prints its own help.
	Options []Option
	// OwnHelp says that Run also handles the help and the errors of the subcommands.
	OwnHelp bool
	// OwnSub lists those subcommands. It is called only when they are needed, since servers build
	// the table too.
	OwnSub func() []Command
}

// Section is a part of a list of commands.
type Section struct {
	Title string
	Names string // Separated by blanks.
}

// Exit is an error that sets the exit code. If Err is nil, the cause has been printed.
type Exit struct {
	Code int
	Err  error
}

func (e *Exit) Error() string { return fmt.Sprint(e.Err) }
func (e *Exit) Unwrap() error { return e.Err }

// usageCode is the exit code for an unknown command.
const usageCode = 2

// Invocation is a command line whose command has been found.
type Invocation struct {
	*Command
	Path []string // The names from the program to the command.
	Args []string // The words after the command's name.

	run  func(context.Context, []string) error
	lead []string // The names after that of run's command.
}

// Resolve follows the leading words of args through the subcommands.
func (c *Command) Resolve(args []string) Invocation {
	in := Invocation{Command: c, Path: []string{c.Name}, Args: args, run: c.Run}
	for len(in.Args) > 0 {
		word := in.Args[0]
		i := slices.IndexFunc(in.Sub, func(s Command) bool {
			isAlias := s.Alias != "" && s.Alias == word
			return s.Name == word || isAlias
		})
		if i < 0 {
			break
		}
		in.Command = &in.Sub[i]
		in.Args = in.Args[1:]
		in.Path = append(in.Path, in.Name)
		in.lead = append(in.lead, in.Name)
		if in.Run != nil {
			in.run = in.Run
			in.lead = nil
		}
		if in.OwnHelp {
			break
		}
	}
	return in
}

// Flags returns the flags of the command, or nil if it has none. It has no other effect.
func (in Invocation) Flags(ctx context.Context) *flag.FlagSet {
	if in.OwnHelp || in.Brief == "" || in.needsSubcommand() {
		return nil
	}
	if help, ok := errors.AsType[*Help](in.run(ctx, append(slices.Clone(in.lead), "-h"))); ok {
		return help.Flags
	}
	return nil
}

func (c *Command) needsSubcommand() bool { return len(c.Sub) > 0 && !c.Optional }

// Main runs a command line of the program c, and returns the exit code.
func (c *Command) Main(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	in := c.Resolve(args)
	for len(in.Sub) > 0 && !in.OwnHelp && len(in.Args) > 0 && in.Args[0] == "help" {
		in = c.Resolve(slices.Concat(in.Path[1:], in.Args[1:], []string{"-h"}))
	}
	err := in.start(ctx)
	if help, ok := errors.AsType[*Help](err); ok {
		in.printHelp(stdout, help.Flags)
	}
	if err == nil || errors.Is(err, flag.ErrHelp) {
		return 0
	}
	exit, ok := errors.AsType[*Exit](err)
	if !ok {
		exit = &Exit{1, err}
	}
	if exit.Err != nil {
		name := strings.Join(in.Path[:min(len(in.Path), 2)], " ")
		_, _ = fmt.Fprintf(stderr, "%s: %s\n", name, printable.Text(cluster.WithoutCodes(err.Error())))
	}
	return exit.Code
}

func (in Invocation) start(ctx context.Context) error {
	first := ""
	if len(in.Args) > 0 {
		first = in.Args[0]
	}
	name := strings.Join(in.Path, " ")
	isBareProgram := len(in.Args) == 0 && len(in.Path) == 1
	switch {
	case in.OwnHelp || len(in.Sub) == 0:
	case first != "" && first[0] != '-':
		hint := in.commandHint(first)
		if line := in.habit(first); line != "" {
			hint = fmt.Sprintf(" (did you mean %q?)", line)
		}
		return &Exit{usageCode, fmt.Errorf("there is no command %q%s; %s -h lists them", first, hint, name)}
	case in.Optional:
	case slices.ContainsFunc(in.Args, isHelp) || isBareProgram:
		return &Help{}
	default:
		return &Exit{usageCode, fmt.Errorf("a command must come first: %s; %s -h describes them",
			strings.Join(in.subNames(), ", "), name)}
	}
	return in.run(ctx, slices.Concat(in.lead, in.Args))
}

func isHelp(word string) bool { return word == "-h" || word == "-help" || word == "--help" }

// listed returns the subcommands that are for users.
func (c *Command) listed() []Command {
	return slices.DeleteFunc(slices.Clone(c.Sub), func(s Command) bool { return s.Brief == "" })
}

func (c *Command) subNames() (names []string) {
	for _, s := range c.listed() {
		names = append(names, s.Name)
	}
	return names
}

func (in Invocation) printHelp(w io.Writer, flags *flag.FlagSet) {
	var b strings.Builder
	name := strings.Join(in.Path, " ")
	operands := in.Operands
	if in.Optional {
		operands = "[COMMAND]"
	} else if len(in.Sub) > 0 {
		operands = "COMMAND"
	}
	fmt.Fprintf(&b, "usage: %s [FLAGS]\n\n%s.\n",
		strings.TrimSpace(name+" "+operands), strings.ToUpper(in.Brief[:1])+in.Brief[1:])
	if in.Details != "" {
		fmt.Fprintf(&b, "\n%s\n", in.Details)
	}
	if len(in.Sub) > 0 {
		in.printCommands(&b)
		fmt.Fprintf(&b, "\n%s COMMAND -h describes a command.\n", name)
	}
	if len(optionsOf(flags)) > 0 {
		b.WriteString("\nFlags:\n")
		flags.SetOutput(&b)
		flags.PrintDefaults()
	}
	example := in.Example
	for _, s := range in.Sub {
		example = cmp.Or(example, s.Example)
	}
	fmt.Fprintf(&b, "\nExample:\n  %s\n", strings.ReplaceAll(example, "\n", "\n  "))
	_, _ = io.WriteString(w, b.String())
}

func (c *Command) printCommands(b *strings.Builder) {
	sections := c.Sections
	if sections == nil {
		sections = []Section{{"Commands", strings.Join(c.subNames(), " ")}}
	}
	for _, section := range sections {
		fmt.Fprintf(b, "\n%s:\n", section.Title)
		for name := range strings.FieldsSeq(section.Names) {
			s := c.Resolve([]string{name})
			also := ""
			if s.Alias != "" {
				also = " (also as " + s.Alias + ")"
			}
			fmt.Fprintf(b, "  %-10s %s%s\n", s.Name, s.Brief, also)
		}
	}
}

// commandHint suggests a subcommand in place of an unknown one, or the tool that has a command of
// that name.
func (c *Command) commandHint(word string) string {
	for _, s := range c.Sub {
		isWord := func(own Command) bool { return strings.EqualFold(own.Name, word) }
		if s.OwnSub != nil && slices.ContainsFunc(s.OwnSub(), isWord) {
			return fmt.Sprintf(" (did you mean %q?)", s.Alias+" "+word)
		}
	}
	return nearest.Hint(word, c.subNames())
}

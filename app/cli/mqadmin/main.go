package mqadmin

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/clock/localzone"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/cluster"
)

// tool is the environment of one command.
type tool struct {
	ctx       context.Context
	clock     clock.Clock
	out       *bufio.Writer
	terminal  bool // Standard output is a terminal.
	stdin     io.Reader
	stderr    io.Writer
	getenv    func(string) string
	ask       func(ctx context.Context, loss func() string) error // See cli.Env.Confirm.
	transport adminclient.Transport
	tempDir   string // The parent directory for message bodies and exports.

	// These fields are set by start.
	name    string
	opts    values
	client  *adminclient.Client
	change  *clusterChange // Nil unless the command changes the broker groups of a cluster.
	items   []cli.Object   // See listing.
	zone    *time.Location
	skipped error // Why a message was left out of a list. It fails the command at its end.
	zoneErr error // Why zone is UTC instead of the configured zone.

	findings []string // Those of the planner that have been printed.

	// The loss of a command sets these. agreedReset is the plan that a person has confirmed.
	terms       change.Terms
	agreedReset *adminclient.ResetPlan
}

// Main runs mqadmin with the arguments after the program name and returns the exit code. After a
// failure, the code is 1 and one line on stderr gives the cause.
func Main(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return MainIn(ctx, cli.Env{Getenv: os.Getenv, Stdin: os.Stdin, Stdout: stdout, Stderr: stderr}, args)
}

// MainIn is Main with the variables, the streams and the network of env.
func MainIn(ctx context.Context, env cli.Env, args []string) int {
	var transport *cluster.Tool
	keys, err := cluster.ToolKeys(env.Getenv, nil)
	if err == nil {
		transport, err = cluster.Connect(keys)
	}
	if err != nil {
		_, _ = fmt.Fprintln(env.Stderr, "mqadmin:", err)
		return 1
	}
	defer transport.Close()
	transport.UseNetwork(env.Net)
	t := &tool{
		ctx: ctx, clock: clock.Real{}, out: bufio.NewWriter(env.Stdout), stderr: env.Stderr, getenv: env.Getenv,
		transport: transport.Transport, tempDir: filepath.Join(cmp.Or(env.Getenv("TMPDIR"), os.TempDir()), "rocketmq"),
		stdin: env.Stdin, terminal: cli.IsTerminal(env.Stdout), ask: env.Confirm,
	}
	err = cmp.Or(t.start(args), t.out.Flush())
	t.warnOfMissingMasters()
	if errors.Is(err, cluster.ErrNoNameServer) {
		err = fmt.Errorf("%w: %s", err, cli.NameServerAdvice)
	}
	if err != nil {
		t.warnf("%v", err)
		return 1
	}
	return 0
}

// RunOver runs a command over a transport, such as a simulated network. It reads no environment and
// asks no question.
func RunOver(ctx context.Context, transport adminclient.Transport, args []string, out io.Writer) error {
	t := &tool{
		ctx: ctx, clock: clock.Real{}, out: bufio.NewWriter(out), stderr: out, transport: transport,
		getenv: func(string) string { return "" }, ask: func(context.Context, func() string) error { return nil },
	}
	return cmp.Or(t.start(args), t.out.Flush())
}

// start parses a command line and runs its command.
func (t *tool) start(args []string) error {
	if len(args) > 0 && slices.Contains([]string{"help", "-h", "--help"}, args[0]) {
		if args = slices.Clone(args[1:]); len(args) > 0 {
			args = slices.Insert(args, 1, "--help")
		}
	}
	if len(args) == 0 {
		t.printCommands()
		return nil
	}
	t.name = javaTrim(args[0])
	c := findCommand(t.name)
	switch {
	case c == nil && isAbsent(t.name):
		return fmt.Errorf("%s is a command of RocketMQ's tool that this one does not have", t.name)
	case c == nil:
		return fmt.Errorf("there is no command %q%s; mqadmin help lists them",
			t.name, nearest.Hint(t.name, commandNames()))
	}
	given, warnings, err := parse(c, args[1:])
	for _, warning := range warnings {
		t.warnf("%s", warning)
	}
	t.opts = values{given: given, read: map[string]bool{}}
	if err != nil || t.opts.has(helpOption.short) {
		delete(given, jsonOption.key()) // The help is always text.
		t.printUsage(c)
		return err
	}
	credentials, err := auth.ToolCredentials(t.getenv)
	if err != nil {
		return err
	}
	for _, warning := range auth.ToolWarnings(t.getenv) {
		t.warnf("%s", warning)
	}
	t.configure(credentials)
	if err := t.askFirst(c); err != nil {
		return err
	}
	if err := t.runCommand(c); err != nil || t.skipped != nil {
		return cmp.Or(err, t.skipped)
	}
	for _, o := range c.options {
		if _, ok := given[o.key()]; ok && !o.required && !t.opts.read[o.key()] {
			t.warnf("option -%s had no effect", o.name())
		}
	}
	return nil
}

// askFirst lets the user of a terminal stop a command that destroys something. After a yes it reads
// the loss anew, and asks again unless the terms of the question cover it.
func (t *tool) askFirst(c *command) error {
	if c.loss == nil || t.opts.has(yesOption.key()) {
		return nil
	}
	defer clear(t.opts.read) // Only the command itself gives an option an effect.
	for shown := (*change.Terms)(nil); ; shown = new(t.terms) {
		verdict := change.Agreed // It stays so if no person is there.
		err := t.ask(t.ctx, func() string {
			t.terms = change.Terms{Bounds: shown.Within()}
			text := c.loss(t)
			if text != "" {
				verdict = t.terms.Review(shown)
			}
			if verdict == change.Agreed {
				return ""
			}
			return strings.TrimSpace(verdict.Remark() + "\n" + text)
		})
		if err != nil || verdict == change.Agreed {
			return err
		}
	}
}

// configure sets the client and the time zone from the options and the environment.
func (t *tool) configure(credentials auth.Credentials) {
	props := conf.JavaProperties(func(name string) (string, bool) { return t.getenv(name), true })
	servers := cluster.SplitAddrs(t.opts.textOr("n", cmp.Or(props["rocketmq.namesrv.addr"], t.getenv("NAMESRV_ADDR"))))
	discovers := len(servers) == 0
	if discovers {
		var err error
		if servers, err = (cli.Env{Getenv: t.getenv}).AskAddressServer(t.ctx); err != nil {
			t.warnf("%v", err) // A command with -b may need no name server.
		}
	}
	t.client = adminclient.New(adminclient.Config{
		NameServers: servers, Transport: t.transport, Credentials: credentials,
	})
	t.client.Clock = t.clock
	t.zone, t.zoneErr = localzone.Load(cmp.Or(props["user.timezone"], t.getenv("TZ")))
	if t.zoneErr != nil {
		t.zone = time.UTC
		t.warnf("%v; times are shown in UTC", t.zoneErr)
	}
	// The options for all of a host's Java programs are not meant for this one in particular.
	props = conf.JavaProperties(func(name string) (string, bool) {
		if name == "JAVA_TOOL_OPTIONS" {
			return "", false
		}
		return t.getenv(name), true
	})
	delete(props, "rocketmq.namesrv.addr")
	delete(props, "user.timezone")
	if discovers {
		delete(props, cli.DomainProperty)
		delete(props, cli.SubgroupProperty)
	}
	maps.DeleteFunc(props, func(key, _ string) bool { return strings.HasPrefix(key, "tls.") }) // See cluster.ToolKeys.
	if len(props) > 0 {
		t.warnf("ignoring -D%s", strings.Join(slices.Sorted(maps.Keys(props)), ", -D"))
	}
}

func (t *tool) printCommands() {
	t.printf("usage: mqadmin COMMAND [OPTIONS]\n\nCommands:\n")
	for _, c := range commands() {
		t.printf("   %-35s %s\n", c.name, c.brief)
	}
	t.printf("\nmqadmin help COMMAND lists the options of a command.\n\nExample:\n  mqadmin help topicList\n")
}

func (t *tool) printUsage(c *command) {
	t.printf("usage: mqadmin %s", c.name)
	for _, o := range c.allOptions() {
		form := "-" + o.name()
		if o.short == "" {
			form = "-" + form
		}
		if o.kind != kindFlag {
			form += " <" + o.long + ">"
		}
		if !o.required {
			form = "[" + form + "]"
		}
		t.printf(" %s", form)
	}
	t.printf("\n%s\n", c.brief)
	if keys := slices.Concat(c.oneOf, c.anyOf); len(keys) > 0 {
		t.printf("One of -%s must be given.\n", strings.Join(keys, " and -"))
	}
	for _, o := range c.allOptions() {
		names := "--" + o.long
		if o.short != "" {
			names = "-" + o.short + "," + names
		}
		t.printf(" %-34s %s\n", names, o.brief)
	}
	t.printf("\nExample:\n  %s\n", c.exampleLine())
}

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
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/cluster/discovery"
)

// Help is the error of a command that was asked for its help text. Main prints that text.
type Help struct{ Flags *flag.FlagSet }

func (*Help) Error() string { return flag.ErrHelp.Error() }
func (*Help) Unwrap() error { return flag.ErrHelp }

// Parse parses the arguments of a command that takes only flags. It prints only the warnings of
// watchRepeats, to the output of fs.
func Parse(fs *flag.FlagSet, args []string) error {
	_, err := ParseOperands(fs, args, "")
	return err
}

// ParseOperands is Parse for a command that also takes the operands in names. They may stand
// before, between and after the flags. After "--", every word is an operand. A last name
// that ends in "..." stands for one operand or more, and one in brackets may be left out.
func ParseOperands(fs *flag.FlagSet, args []string, names string) (operands []string, _ error) {
	repeats := watchRepeats(fs)
	fs.SetOutput(io.Discard)
	fs.Usage = func() {}
	for len(args) > 0 {
		err := fs.Parse(args)
		if errors.Is(err, flag.ErrHelp) {
			return nil, &Help{fs}
		}
		if name, ok := strings.CutPrefix(fmt.Sprint(err), "flag provided but not defined: "); ok {
			return nil, fmt.Errorf("there is no flag %s%s; %s -h lists the flags", name, FlagHint(fs, name), fs.Name())
		}
		if err != nil {
			return nil, err
		}
		_ = repeats.Parse(args) // It accepts whatever fs does.
		taken := min(fs.NArg(), 1)
		if parsed := args[:len(args)-fs.NArg()]; len(parsed) > 0 && parsed[len(parsed)-1] == "--" {
			taken = fs.NArg()
		}
		operands = append(operands, fs.Args()[:taken]...)
		args = fs.Args()[taken:]
	}
	switch want := strings.Fields(names); {
	case len(operands) > len(want) && !strings.HasSuffix(names, "..."):
		return nil, fmt.Errorf("unexpected argument %q; %s -h lists the options", operands[len(want)], fs.Name())
	case len(operands) < len(want)-strings.Count(names, "[") || slices.Contains(operands, ""):
		return nil, fmt.Errorf("usage: %s %s [FLAGS]", fs.Name(), names)
	}
	return operands, nil
}

// repeatable is the value of a flag that keeps all its values, or one for each key.
type repeatable struct {
	flag.Value
	keyed bool
}

func (repeatable) String() string { return "" }

// ListFlag is fs.Func for a flag that keeps all its values.
func ListFlag(fs *flag.FlagSet, name, usage string, add func(string) error) {
	fs.Func(name, usage+"; may be repeated", add)
	fs.Lookup(name).Value = repeatable{Value: fs.Lookup(name).Value}
}

// MapFlag is ListFlag for values of the form key=value, of which the last one of each key counts.
func MapFlag(fs *flag.FlagSet, name, usage string, put func(string) error) {
	ListFlag(fs, name, usage, put)
	fs.Lookup(name).Value = repeatable{Value: fs.Lookup(name).Value, keyed: true}
}

// watchRepeats returns flags like those of fs, which only warn when a value replaces another. The warnings
// omit the values, which may be secrets.
func watchRepeats(fs *flag.FlagSet) *flag.FlagSet {
	out := Env{Stderr: fs.Output()}
	watcher := flag.NewFlagSet(fs.Name(), flag.ContinueOnError)
	given := map[string]string{}
	fs.VisitAll(func(f *flag.Flag) {
		define := watcher.Func
		if IsSwitch(f) {
			define = watcher.BoolFunc
		}
		long := cmp.Or(fs.Lookup(strings.TrimPrefix(f.Usage, shortPrefix)), f)
		define(f.Name, "", func(value string) error {
			name := long.Name
			if list, ok := f.Value.(repeatable); list.keyed {
				key, _, _ := strings.Cut(value, "=")
				name += " " + key
			} else if ok {
				return nil
			}
			if earlier, ok := given[name]; ok && earlier != value {
				out.Remarkf("warning: -%s is repeated; only its last value is used", name)
			}
			given[name] = value
			return nil
		})
	})
	return watcher
}

// FlagHint suggests a flag in place of an unknown one, as nearest.Hint does.
func FlagHint(fs *flag.FlagSet, word string) string {
	var names []string
	for _, o := range optionsOf(fs) {
		names = append(names, o.Name)
	}
	return nearest.Hint("-"+strings.TrimLeft(word, "-"), names)
}

// Short gives a flag a second name.
func Short(fs *flag.FlagSet, short, long string) {
	fs.Var(fs.Lookup(long).Value, short, shortPrefix+long)
}

// Long gives a flag of one letter a name that has the same meaning in every command. The letters do
// not.
func Long(fs *flag.FlagSet, short, long string) {
	f := fs.Lookup(short)
	fs.Var(f.Value, long, f.Usage)
	f.Usage = shortPrefix + long
}

const shortPrefix = "short for -"

// IsSwitch reports whether a flag takes no value.
func IsSwitch(f *flag.Flag) bool {
	_, ok := f.Value.(interface{ IsBoolFlag() bool })
	return ok
}

// NameServerFlag adds -n, whose value is for Connect.
func NameServerFlag(fs *flag.FlagSet) *string {
	return fs.String("n", "", "name server `addresses`, separated by semicolons (default $NAMESRV_ADDR)")
}

// Connect returns a client with the name servers, the credentials and the TLS settings that
// mqadmin would use. nameServers may be empty. The caller calls closeAll.
func (e Env) Connect(nameServers string) (_ *adminclient.Client, closeAll func(), _ error) {
	addrs, err := e.NameServers(nameServers)
	if err != nil {
		return nil, nil, err
	}
	tool, err := cluster.OpenTool(e.Getenv, nil, addrs...)
	if err != nil {
		return nil, nil, err
	}
	tool.UseNetwork(e.Net)
	for _, warning := range auth.ToolWarnings(e.Getenv) {
		e.Remarkf("warning: %s", warning)
	}
	client := adminclient.New(tool.Config)
	client.Cluster = e.Getenv(ClusterVariable)
	return client, tool.Close, nil
}

// NameServers returns the addresses that -n has given, or else those of the environment or the profile.
func (e Env) NameServers(given string) ([]string, error) {
	addrs := cluster.SplitAddrs(cmp.Or(given, e.javaProperty("rocketmq.namesrv.addr"), e.Getenv("NAMESRV_ADDR")))
	if len(addrs) == 0 {
		var err error
		if addrs, err = e.AskAddressServer(context.Background()); err != nil {
			return nil, err
		}
	}
	if len(addrs) == 0 {
		addrs = e.TryLocalNameServer()
	}
	if len(addrs) == 0 {
		return nil, fmt.Errorf("%w: %s", cluster.ErrNoNameServer, NameServerAdvice)
	}
	return addrs, nil
}

// TryLocalNameServer returns LocalNameServer if something listens there, and then says that it is used.
func (e Env) TryLocalNameServer() []string {
	if e.LocalNameServer == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := netw.Dial(ctx, e.Net, e.LocalNameServer)
	if err != nil {
		return nil
	}
	_ = conn.Close() // Nothing was sent.
	e.Remarkf("no name server is given, so this command uses %s", e.LocalNameServer)
	return []string{e.LocalNameServer}
}

// The -D settings that name an address server, as for Java's tools (MixAll.getWSAddr).
const (
	DomainProperty   = "rocketmq.namesrv.domain"
	SubgroupProperty = "rocketmq.namesrv.domain.subgroup"
)

// AskAddressServer returns the name servers that the server of DomainProperty lists. Without that setting it
// returns none, whereas Java asks a default host.
func (e Env) AskAddressServer(ctx context.Context) ([]string, error) {
	domain := e.javaProperty(DomainProperty)
	if domain == "" {
		return nil, nil
	}
	url := discovery.URL(domain, e.javaProperty(SubgroupProperty))
	addrs, err := discovery.Fetch(ctx, url)
	if err != nil {
		return nil, fmt.Errorf("get the name servers from the address server %s: %w", url, err)
	}
	return addrs, nil
}

// javaProperty returns a -D setting of JAVA_OPT or JAVA_OPT_EXT.
func (e Env) javaProperty(key string) string {
	return conf.JavaProperties(func(name string) (string, bool) { return e.Getenv(name), e.Getenv(name) != "" })[key]
}

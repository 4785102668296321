package daemon

import (
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/version"
)

// serverFlags holds the options of a server.
type serverFlags struct {
	brokerFiles                       string
	file, names, logLevel             string
	print, important, strict, logJSON bool
	enableProxy                       bool
	proxy                             proxyFlags
	warnings                          []string // About arguments that have no effect.
	read                              []string // The configuration files that have been loaded.
}

// parseServerFlags returns errPrinted after it has printed the version.
func parseServerFlags(kind string, args []string) (*serverFlags, error) {
	f := &serverFlags{}
	fs := flag.NewFlagSet("castor "+kind, flag.ContinueOnError)
	fs.StringVar(&f.file, "configFile", "", "properties file, with the keys of RocketMQ")
	fs.StringVar(&f.names, "namesrvAddr", "", "name servers, host:port separated by semicolons")
	fs.BoolVar(&f.print, "printConfigItem", false, "print the whole configuration and exit")
	fs.BoolVar(&f.important, "printImportantConfig", false, "print the important keys and exit")
	fs.BoolVar(&f.strict, "strict", false, "fail if an argument or a setting gets a warning")
	fs.BoolVar(&f.logJSON, "log-json", false, "write the log as JSON")
	fs.StringVar(&f.logLevel, "log-level", "info", "debug, info, warn or error")
	help := fs.Bool("help", false, "print this text")
	showVersion := fs.Bool("version", false, "print the version")
	for short, long := range map[string]string{
		"c": "configFile", "n": "namesrvAddr", "p": "printConfigItem", "m": "printImportantConfig", "h": "help",
	} {
		cli.Short(fs, short, long)
	}
	if kind == "broker" {
		fs.BoolVar(&f.enableProxy, "enable-proxy", false, "also run a proxy, for gRPC clients")
	}
	if kind == "broker" || kind == "proxy" {
		f.proxy.register(fs, kind)
	}
	if kind == ContainerKind {
		fs.StringVar(&f.brokerFiles, "brokerConfigFiles", "", "replaces brokerConfigPaths")
		cli.Short(fs, "b", "brokerConfigFiles")
	}
	var err error
	f.warnings, err = parseJavaFlags(fs, args)
	switch {
	case err != nil:
		return nil, err
	case *help:
		return nil, &cli.Help{Flags: fs}
	case *showVersion:
		fmt.Println(version.Line())
		return nil, errPrinted
	}
	return f, nil
}

// parseJavaFlags parses args by the grammar of Apache Commons CLI, which adds to that of package
// flag: -cFILE, -pm, unique prefixes of long names, and plain words between options. Java's servers
// ignore such words; here each yields a warning.
func parseJavaFlags(fs *flag.FlagSet, args []string) (warnings []string, err error) {
	seen := map[flag.Value]bool{}
	ended := false
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		if arg == "--" || arg == "" {
			ended = ended || arg == "--"
			continue
		}
		if ended || arg == "-" || arg[0] != '-' {
			warnings = append(warnings, ignoredArgument(arg))
			continue
		}
		name, value, hasValue := strings.Cut(strings.TrimPrefix(arg[1:], "-"), "=")
		option := findOption(fs, name)
		if option == nil {
			if option = fs.Lookup(arg[1:2]); option == nil {
				return nil, fmt.Errorf("unknown or ambiguous option %q%s; %s -h lists the options",
					"-"+name, cli.FlagHint(fs, name), fs.Name())
			}
			if value, hasValue = arg[2:], !cli.IsSwitch(option); !hasValue {
				args = slices.Concat([]string{"-" + value}, args)
			}
		}
		switch {
		case hasValue:
		case cli.IsSwitch(option):
			value = "true"
		case len(args) == 0, strings.HasPrefix(args[0], "-") && fs.Lookup(strings.TrimLeft(args[0], "-")) != nil:
			return nil, fmt.Errorf("option %s needs a value", arg)
		default:
			value = args[0]
			args = args[1:]
		}
		if len(value) > 1 && value[0] == '"' && strings.Index(value[1:], `"`) == len(value)-2 {
			value = value[1 : len(value)-1]
		}
		if former := option.Value.String(); seen[option.Value] && former != value {
			warnings = append(warnings, fmt.Sprintf("-%s is given twice: %q is ignored", option.Name, former))
		}
		seen[option.Value] = true
		if err := option.Value.Set(value); err != nil {
			return nil, fmt.Errorf("option %s: %w", arg, err)
		}
	}
	return warnings, nil
}

// findOption returns the option with the given name, or the only one that starts with it.
func findOption(fs *flag.FlagSet, name string) *flag.Flag {
	var matches []*flag.Flag
	fs.VisitAll(func(f *flag.Flag) {
		if strings.HasPrefix(f.Name, name) {
			matches = append(matches, f)
		}
	})
	if len(matches) == 1 {
		return matches[0]
	}
	return fs.Lookup(name)
}

func ignoredArgument(arg string) string {
	if key, _, ok := strings.Cut(arg, "="); ok { // The value may be a secret.
		return fmt.Sprintf("the argument for %q is ignored, as in Java; set the key in the file or as %q",
			key, conf.Variable(key))
	}
	return fmt.Sprintf("the argument %q is ignored, as in Java; a configuration file needs -c", arg)
}

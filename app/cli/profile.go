package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/cluster"
)

// A profile is a properties file that stands for the variables with which a tool reaches a cluster.

// ProfileVariable names the file of a profile. The value off keeps the tools from looking for one.
const ProfileVariable = "CASTOR_PROFILE"

// NameServerAdvice says how a tool learns of the name servers.
const NameServerAdvice = "give -n HOST:PORT or set NAMESRV_ADDR, or set CASTOR_PROFILE to the cluster's profile"

// ClusterVariable gives the default of -cluster.
const ClusterVariable = "CASTOR_CLUSTER"

// PackageDataDir is the dataDir of castor server in the Debian package.
const PackageDataDir = "/var/lib/castor"

// ServerDataDir returns the default dataDir of castor server.
func ServerDataDir(home string) string { return filepath.Join(home, ".castor", "server") }

// profileVariables returns the variable for each key of a profile.
func profileVariables() map[string]string {
	variables := map[string]string{
		"namesrvAddr": "NAMESRV_ADDR", "accessKey": "ROCKETMQ_ACCESS_KEY", "secretKey": "ROCKETMQ_SECRET_KEY",
		"clusterSecretFile": cluster.SecretVariable, "clusterAuthMode": cluster.AuthModeVariable,
		"brokerClusterName": ClusterVariable,
	}
	for _, key := range []string{
		"enable", "client.authServer", "client.trustCertPath", "client.certPath", "client.keyPath",
		"client.keyPassword",
	} {
		variables["tls."+key] = conf.Variable("tls." + key)
	}
	return variables
}

// Profile returns the variables that a tool takes from its profile. One that is set already stays as it is.
//
// Without ProfileVariable, the profile is the user's own or that of a castor server on this host. Such a profile is
// left out if args or the environment name another cluster, which must not get its credentials.
func Profile(getenv func(string) string, args []string) (variables map[string]string, warnings []error, err error) {
	path := getenv(ProfileVariable)
	chosen := path != ""
	if !chosen {
		path = findProfile(getenv("HOME"))
	}
	if path == "" || path == "off" {
		return nil, nil, nil
	}
	variables, err = readProfile(path, getenv("HOME"))
	// The profile may be lost with its cluster. Other commands than these need its guard of other clusters.
	isRemedy := slices.Index(args, "status") == 0 || slices.Equal(args[:min(2, len(args))], []string{"topic", "move"})
	if errors.Is(err, fs.ErrNotExist) && isRemedy && len(flagValues(args, "n")) > 0 {
		return nil, []error{fmt.Errorf("the command goes on without the profile: %w", err)}, nil
	} else if err != nil {
		return nil, nil, fmt.Errorf("cannot read the profile, the file of connection settings: %w", err)
	}
	if !chosen && leadsElsewhere(variables, getenv, args) {
		return nil, nil, nil
	}
	if getenv("ROCKETMQ_ACCESS_KEY")+getenv("ROCKETMQ_SECRET_KEY") != "" {
		delete(variables, "ROCKETMQ_ACCESS_KEY")
		delete(variables, "ROCKETMQ_SECRET_KEY")
	}
	if err := checkCredentials(path, variables); err != nil {
		return nil, nil, err
	}
	maps.DeleteFunc(variables, func(name, _ string) bool { return getenv(name) != "" })
	domain := Env{Getenv: getenv}.javaProperty(DomainProperty)
	if domain != "" && len(namedServers(getenv, args)) == 0 {
		warnings = append(warnings, fmt.Errorf("the name servers of %s are used, and not the address server %s; "+
			"set %s=off to ask that", path, domain, ProfileVariable))
	}
	return variables, warnings, nil
}

// ProfilePath returns the file of the profile that a tool may have read, without links, or "".
func ProfilePath(getenv func(string) string) string {
	path := cmp.Or(getenv(ProfileVariable), findProfile(getenv("HOME")))
	if path == "" || path == "off" {
		return ""
	}
	target, _ := filepath.EvalSymlinks(path) // A pipe has no such path.
	return target
}

// findProfile returns the first of the usual files that this user can read, or "".
func findProfile(home string) string {
	paths := []string{filepath.Join(PackageDataDir, "profile")}
	if home != "" {
		paths = slices.Insert(paths, 0,
			filepath.Join(home, ".castor", "profile"), filepath.Join(ServerDataDir(home), "profile"))
	}
	for _, path := range paths {
		if file, err := os.Open(path); err == nil {
			_ = file.Close()
			return path
		}
	}
	return ""
}

// SudoAdvice returns what to tell the user of a failed command who has no profile and no
// credentials, but would have this host's profile with sudo. Otherwise it returns "". open is
// os.Open.
func SudoAdvice(getenv func(string) string, open func(string) (*os.File, error)) string {
	hasOwnSettings := getenv(ProfileVariable)+getenv("ROCKETMQ_ACCESS_KEY") != "" || findProfile(getenv("HOME")) != ""
	if hasOwnSettings {
		return ""
	}
	path := filepath.Join(PackageDataDir, "profile")
	file, err := open(path)
	if err == nil {
		_ = file.Close()
	}
	if !errors.Is(err, fs.ErrPermission) {
		return ""
	}
	return fmt.Sprintf("You may not read %s, which leads the tools to this host's cluster. Run the command with sudo.",
		path)
}

// OverrideAdvice returns what to tell the user of a failed command if NAMESRV_ADDR has led it past all name
// servers of the profile that the user has chosen. Otherwise it returns "".
func OverrideAdvice(getenv func(string) string, args []string) string {
	path := getenv(ProfileVariable)
	named := cluster.SplitAddrs(getenv("NAMESRV_ADDR"))
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // A pipe cannot be read again.
		return ""
	}
	variables, err := readProfile(path, getenv("HOME"))
	isOwn := func(addr string) bool { return slices.Contains(cluster.SplitAddrs(variables["NAMESRV_ADDR"]), addr) }
	isUsed := len(named) > 0 && slices.Equal(named, namedServers(getenv, args))
	if err != nil || !isUsed || slices.ContainsFunc(named, isOwn) {
		return ""
	}
	return fmt.Sprintf("NAMESRV_ADDR overrides the name servers of %s. To use those, run: unset NAMESRV_ADDR", path)
}

// leadsElsewhere reports whether a command may be meant for another cluster than that of a profile's variables.
func leadsElsewhere(variables map[string]string, getenv func(string) string, args []string) bool {
	takesBrokerFile := len(args) > 0 && slices.Contains([]string{"backup", "doctor"}, args[0])
	if takesBrokerFile && len(flagValues(args, "c", "config")) > 0 {
		return true // The variables would override that file of a broker.
	}
	own := cluster.SplitAddrs(variables["NAMESRV_ADDR"])
	named := namedServers(getenv, args)
	if slices.ContainsFunc(named, func(addr string) bool { return !slices.Contains(own, addr) }) {
		return true
	}
	value := func(key string) string { return variables[conf.Variable("tls."+key)] }
	if value("enable") == "true" && value("client.authServer") == "true" && value("client.trustCertPath") != "" {
		return false // The handshake with a stranger fails before a request is sent.
	}
	servers := flagValues(args, "b", "brokerAddr", "address", "a", "controllerAddress")
	return slices.ContainsFunc(servers, func(addr string) bool {
		host, _, err := net.SplitHostPort(addr) // Some commands have these flags for other values.
		return err == nil && !slices.ContainsFunc(own, func(server string) bool {
			return strings.HasPrefix(server, net.JoinHostPort(host, ""))
		})
	})
}

// namedServers returns the name servers of a command line, or else those of the environment.
func namedServers(getenv func(string) string, args []string) []string {
	if named := flagValues(args, "n", "namesrvAddr"); len(named) > 0 {
		return named
	}
	return cluster.SplitAddrs(cmp.Or(Env{Getenv: getenv}.javaProperty("rocketmq.namesrv.addr"), getenv("NAMESRV_ADDR")))
}

// flagValues returns all that a command line gives some flags, with lists of addresses split.
func flagValues(args []string, flags ...string) (values []string) {
	for i, arg := range args {
		name, value, attached := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		switch {
		case arg == "--": // Only operands follow.
			return values
		case !strings.HasPrefix(arg, "-"):
			continue
		case slices.Contains(flags, name) && attached:
		case slices.Contains(flags, name) && i+1 < len(args):
			value = args[i+1]
		case strings.Contains(name, ":") && slices.Contains(flags, name[:1]): // mqadmin takes -nHOST:PORT.
			value = name[1:]
		default:
			continue
		}
		values = append(values, cluster.SplitAddrs(value)...)
	}
	return values
}

// readProfile returns the variables of a file. Its relative paths refer to its own folder, not to that of a link.
func readProfile(path, home string) (map[string]string, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	settings, err := ParseSettings(path, text)
	if err != nil {
		return nil, err
	}
	dir := filepath.Dir(path)
	if target, err := filepath.EvalSymlinks(path); err == nil { // A pipe has no such path.
		dir = filepath.Dir(target)
	}
	known := profileVariables()
	variables := map[string]string{}
	for _, p := range settings {
		name := known[p.Key]
		value := p.Value
		if name == "" {
			return nil, fmt.Errorf("%s:%d: unknown setting %.80q%s", path, p.Line, p.Key,
				nearest.Hint(p.Key, slices.Sorted(maps.Keys(known))))
		}
		isSwitch := p.Key == "tls.enable" || p.Key == "tls.client.authServer"
		if err := p.Doubt(); err != nil {
			return nil, err
		}
		if isSwitch && !slices.Contains([]string{"", "true", "false"}, strings.ToLower(value)) {
			return nil, p.Errorf("want true or false for this TLS switch of the connection profile")
		}
		isPath := strings.HasSuffix(p.Key, "Path") || strings.HasSuffix(p.Key, "File")
		if isPath {
			value = ResolvePath(value, dir, home)
		}
		variables[name] = value
	}
	if variables["NAMESRV_ADDR"] == "" {
		return nil, fmt.Errorf("%s has no namesrvAddr", path)
	}
	return variables, nil
}

// checkCredentials fails if the variables of a profile have only one of its two keys.
func checkCredentials(path string, variables map[string]string) error {
	switch user, password := variables["ROCKETMQ_ACCESS_KEY"], variables["ROCKETMQ_SECRET_KEY"]; {
	case user != "" && password == "":
		return fmt.Errorf("the profile %s has an accessKey, but no secretKey; add that, or remove both", path)
	case user == "" && password != "":
		return fmt.Errorf("the profile %s has a secretKey, but no accessKey; add that, or remove both", path)
	}
	return nil
}

// ResolvePath returns the file that a path means in a file of the folder dir. An empty path stays empty.
func ResolvePath(path, dir, home string) string {
	if rest, ok := strings.CutPrefix(path+"/", "~/"); ok {
		return filepath.Join(home, rest)
	}
	if filepath.IsAbs(path) || path == "" {
		return path
	}
	return filepath.Join(dir, path)
}

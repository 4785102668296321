package cli

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/nearest"
	"github.com/castor-mq/castor/internal/textfile"
)

// A profile is a properties file that stands for the variables with which a tool reaches a cluster.

// ProfileVariable names the file of a profile. The value off keeps the tools from looking for one.
const ProfileVariable = "CASTOR_PROFILE"

// PackageDataDir is the dataDir of castor server in the Debian package.
const PackageDataDir = "/var/lib/castor"

// ServerDataDir returns the default dataDir of castor server.
func ServerDataDir(home string) string { return filepath.Join(home, ".castor", "server") }

// profileVariables returns the variable for each key of a profile.
func profileVariables() map[string]string {
	variables := map[string]string{
		"namesrvAddr": "NAMESRV_ADDR", "accessKey": "ROCKETMQ_ACCESS_KEY", "secretKey": "ROCKETMQ_SECRET_KEY",
		"clusterSecretFile": cluster.SecretVariable,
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
func Profile(getenv func(string) string, args []string) (map[string]string, error) {
	path := getenv(ProfileVariable)
	chosen := path != ""
	if !chosen {
		path = findProfile(getenv("HOME"))
	}
	if path == "" || path == "off" {
		return nil, nil
	}
	variables, err := readProfile(path)
	if err != nil {
		return nil, fmt.Errorf("the profile: %w", err)
	}
	own, named := cluster.SplitAddrs(variables["NAMESRV_ADDR"]), cluster.SplitAddrs(namedServers(getenv, args))
	if !chosen && slices.ContainsFunc(named, func(addr string) bool { return !slices.Contains(own, addr) }) {
		return nil, nil
	}
	if getenv("ROCKETMQ_ACCESS_KEY")+getenv("ROCKETMQ_SECRET_KEY") != "" {
		delete(variables, "ROCKETMQ_ACCESS_KEY")
		delete(variables, "ROCKETMQ_SECRET_KEY")
	}
	maps.DeleteFunc(variables, func(name, _ string) bool { return getenv(name) != "" })
	return variables, nil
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

// namedServers returns the name servers that a command line or the environment gives.
func namedServers(getenv func(string) string, args []string) string {
	for i, arg := range args {
		name, value, attached := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		switch {
		case !strings.HasPrefix(arg, "-"):
		case (name == "n" || name == "namesrvAddr") && attached:
			return value
		case (name == "n" || name == "namesrvAddr") && i+1 < len(args):
			return args[i+1]
		case strings.HasPrefix(arg, "-n") && strings.Contains(name, ":"): // mqadmin takes -nHOST:PORT.
			return arg[len("-n"):]
		}
	}
	if addrs := (Env{Getenv: getenv}).javaProperty("rocketmq.namesrv.addr"); addrs != "" {
		return addrs
	}
	return getenv("NAMESRV_ADDR")
}

// readProfile returns the variables of a file. Its relative paths refer to its own folder.
func readProfile(path string) (map[string]string, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	properties, err := conf.ParseProperties(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	known, variables := profileVariables(), map[string]string{}
	for _, p := range properties {
		name, value := known[p.Key], strings.TrimSpace(p.Value)
		if name == "" {
			return nil, fmt.Errorf("%s:%d: unknown key %.80q%s", path, p.Line, p.Key,
				nearest.Hint(p.Key, slices.Sorted(maps.Keys(known))))
		}
		isPath := strings.HasSuffix(p.Key, "Path") || strings.HasSuffix(p.Key, "File")
		if isPath && value != "" && !filepath.IsAbs(value) {
			value = filepath.Join(filepath.Dir(path), value)
		}
		variables[name] = value
	}
	if variables["NAMESRV_ADDR"] == "" {
		return nil, fmt.Errorf("%s has no namesrvAddr", path)
	}
	return variables, nil
}

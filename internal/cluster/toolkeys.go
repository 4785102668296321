package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/remoting"
)

// SecretVariable is the environment variable that names the file of the cluster secret.
const SecretVariable = "CASTOR_CLUSTER_SECRET_FILE"

// AuthModeVariable is the environment variable with a tool's clusterAuthMode.
const AuthModeVariable = "CASTOR_CLUSTER_AUTH_MODE"

var (
	// clientKeys describe the TLS that tls.enable turns on.
	clientKeys = []string{
		"tls.client.authServer", "tls.client.certPath", "tls.client.keyPath", "tls.client.keyPassword",
		"tls.client.trustCertPath",
	}
	tlsKeys  = append([]string{"tls.enable"}, clientKeys...)
	toolKeys = append([]string{"clusterSecretFile", "clusterTrustCertPath", "clusterAuthMode"}, tlsKeys...)
)

// setting is the text of a key, and the name of its origin.
type setting struct{ text, source string }

// settings are the keys that were given to a tool.
type settings map[string]setting

// ToolKeys reads the settings of a command-line tool's connections. From weak to strong, they come
// from the -D options, the ROCKETMQ_TLS_* variables, the broker's keys if they are not nil, the
// file named by TLS_CONFIG_FILE or -Dtls.config.file, and SecretVariable.
//
// Values are read as a server reads them. A tool has no log for warnings, so a setting that is not
// understood is an error.
func ToolKeys(getenv func(string) string, broker *conf.Broker) (conf.TLS, error) {
	given := environmentSettings(getenv)
	path := cmp.Or(getenv("TLS_CONFIG_FILE"), given["tls.config.file"].text)
	if broker != nil {
		for key, text := range conf.Values(broker, toolKeys) {
			if slices.Contains(tlsKeys, key) || broker.ClusterSecretFile+broker.ClusterTrustCertPath != "" {
				given[key] = setting{text, "the broker's configuration"}
			}
		}
	}
	if path != "" {
		if err := given.addFile(path); err != nil {
			return conf.TLS{}, err
		}
	}
	if file := getenv(SecretVariable); file != "" {
		given["clusterSecretFile"] = setting{file, SecretVariable}
	}
	if mode := getenv(AuthModeVariable); mode != "" {
		given["clusterAuthMode"] = setting{mode, AuthModeVariable}
	}
	if err := cmp.Or(given.checkNames(), given.checkEnabled()); err != nil {
		return conf.TLS{}, err
	}
	return given.parse(getenv)
}

// environmentSettings returns the variables, and the -D options that were evidently meant for TLS.
func environmentSettings(getenv func(string) string) settings {
	given := settings{}
	for key, text := range conf.JavaProperties(func(name string) (string, bool) { return getenv(name), true }) {
		if strings.HasPrefix(strings.ToLower(key), "tls") || key == "useTLS" || nearest.Of(key, toolKeys) != "" {
			given[key] = setting{text, "Java option -D"}
		}
	}
	// Variables cannot be listed, so the usual misspellings are looked up for checkNames to refuse.
	for _, key := range append([]string{"tls", "tls.enabled"}, tlsKeys...) {
		if name := conf.Variable(key); getenv(name) != "" {
			given[key] = setting{getenv(name), name}
		}
	}
	return given
}

func (s settings) addFile(path string) error {
	if _, err := os.Stat(path); err != nil {
		return fmt.Errorf("tls.config.file: %w", err)
	}
	file, err := remoting.TLSOverrides(vfs.OS{}, path)
	if _, decided := s["tls.enable"]; err == nil && len(file) == 0 && !decided {
		return fmt.Errorf("the tls.config.file %s has no settings; set tls.enable to true or false", path)
	}
	for key, text := range file {
		s[key] = setting{text, path}
	}
	return err
}

// checkNames refuses unknown keys. A server's keys are allowed, because the file may be shared.
func (s settings) checkNames() error {
	if len(s) == 0 {
		return nil
	}
	known := []string{"tls.config.file", "tls.ciphers", "tls.protocols"}
	for _, c := range []conf.Component{new(conf.Broker), new(conf.Namesrv), new(conf.Controller), new(conf.Proxy)} {
		for _, k := range conf.Keys(c) {
			known = append(known, k.Name)
		}
		for _, k := range conf.Unsupported(c) {
			known = append(known, k.Name)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(s)) {
		if !slices.Contains(known, key) {
			return fmt.Errorf("%s: unknown setting %.80q%s", s[key].source, key, nearest.Hint(key, known))
		}
	}
	return nil
}

// checkEnabled refuses settings that ask for TLS and do not say whether it is on. A member's
// connections are encrypted without tls.enable.
func (s settings) checkEnabled() error {
	if _, decided := s["tls.enable"]; decided || s["clusterSecretFile"].text+s["clusterTrustCertPath"].text != "" {
		return nil
	}
	keys := append([]string{"useTLS"}, clientKeys...)
	given := slices.Sorted(maps.Keys(s))
	// Settings that are shared with a server may be meant for it alone.
	if !slices.ContainsFunc(given, func(key string) bool { return strings.HasPrefix(key, "tls.server.") }) {
		keys = append(keys, slices.DeleteFunc(given, func(key string) bool {
			return !strings.HasPrefix(key, "tls") || key == "tls.config.file"
		})...)
	}
	for _, key := range keys {
		if text := strings.TrimSpace(s[key].text); text != "" && !strings.EqualFold(text, "false") {
			return fmt.Errorf("%s: %s has no effect without tls.enable; set that to true or false", s[key].source, key)
		}
	}
	return nil
}

// parse reads the values with the loader of the servers.
func (s settings) parse(getenv func(string) string) (conf.TLS, error) {
	values := map[string]string{"tls.server.mode": string(remoting.TLSDisabled)}
	for _, key := range toolKeys {
		if given, ok := s[key]; ok {
			values[key] = given.text
		}
	}
	// The loader needs variables to expand paths, but must not find the settings of a server.
	cfg, report, err := conf.LoadTolerant[conf.Namesrv]("", values, func(name string) (string, bool) {
		mayHoldSettings := strings.HasPrefix(name, "ROCKETMQ_") || strings.HasPrefix(name, "JAVA_")
		if mayHoldSettings && !strings.HasSuffix(name, "_HOME") {
			return "", false
		}
		return getenv(name), true
	})
	if invalid, ok := errors.AsType[*conf.ValueError](err); ok {
		invalid.Source = s[invalid.Key].source
		return conf.TLS{}, invalid
	}
	if err != nil {
		return conf.TLS{}, err
	}
	for _, f := range report.Findings {
		if replacedEmptyBool(f) {
			return conf.TLS{}, fmt.Errorf("%s: %s is empty: want true or false", s[f.Key].source, f.Key)
		}
		namesFile := strings.HasSuffix(f.Key, "Path") || strings.HasSuffix(f.Key, "File")
		if f.Kind == conf.Suspicious && namesFile {
			if _, err := os.Stat(conf.Values(cfg, toolKeys)[f.Key]); err != nil {
				return conf.TLS{}, fmt.Errorf("%s: %s: %w; %s", s[f.Key].source, f.Key, err, f.Detail)
			}
		}
	}
	cfg.TLSServerNeedClientAuth = "" // A tool has no server.
	return cfg.TLS, nil
}

// replacedEmptyBool reports whether the loader has put a default in place of an empty boolean.
func replacedEmptyBool(f conf.Finding) bool { return strings.HasPrefix(f.Detail, "want true or false") }

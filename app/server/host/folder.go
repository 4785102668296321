package host

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq/confmark"
)

const (
	partsFolder = "parts"
	derivedNote = "# Castor derives this file from the host's file or the chart's values. Edit those.\n"
)

func (f *File) partPath(name string) string { return filepath.Join(f.DataDir, partsFolder, name) }

func (f *File) profilePath() string { return filepath.Join(f.DataDir, "profile") }

// configPath returns the file of a part.
func (f *File) configPath(part string) string {
	if part == Proxy {
		return f.partPath("proxy.json")
	}
	return f.partPath(part + ".conf")
}

// writeConfig writes the file of a part that does not run, and returns the keys that keep a value from run time.
func (f *File) writeConfig(part string, hosts []string) (kept []string, _ error) {
	path := f.configPath(part)
	next := f.keys(part, hosts)
	if part == Controller && exists(f.joinerPath()) {
		next["controllerJoinOnly"] = "true"
	}
	if part == Proxy { // It cannot be changed at run time.
		text, err := json.MarshalIndent(next, "", "  ")
		if err != nil {
			return nil, err
		}
		return nil, WritePrivate(path, append(text, '\n'))
	}
	return WriteKeepingChanges(path, f.partPath(part+".base"), next)
}

// WriteKeepingChanges writes the file of a daemon that does not run, and returns the keys that keep a
// value from run time.
//
// A daemon saves changes at run time in its file. A second file, the base, has the keys without
// those changes. The base is written last, so after a crash between the two writes, the next call
// has the same result.
func WriteKeepingChanges(path, basePath string, next map[string]string) (kept []string, _ error) {
	base, baseErr := readKeys(basePath)
	live, liveErr := readKeys(path)
	if err := errors.Join(baseErr, liveErr); err != nil {
		return nil, err
	}
	if base == nil { // Without the base, a change at run time looks like an outdated value.
		live = nil
	}
	merged, kept := keepChanges(base, live, next)
	text, _ := textfile.Read(path) // readKeys has reported any error.
	_, marks := confmark.Cut(text)
	// A value that the broker has written keeps its mark, or the broker would take it for an edit.
	maps.DeleteFunc(marks, func(key string, _ confmark.Mark) bool { return base == nil || base[key] != next[key] })
	if err := WritePrivate(path, confmark.Append(keysText(merged), marks)); err != nil {
		return nil, err
	}
	return kept, writeKeys(basePath, next)
}

// readKeys returns nil for a file that does not exist.
func readKeys(path string) (keys, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	text, notText := textfile.Decode(data)
	properties, err := conf.ParseProperties(text)
	if err = cmp.Or(notText, err); err != nil {
		return nil, fmt.Errorf("%s is damaged; remove it, and the next start writes it again: %w", path, err)
	}
	all := keys{}
	for _, p := range properties {
		all[p.Key] = p.Value
	}
	return all, nil
}

func writeKeys(path string, all keys) error { return WritePrivate(path, keysText(all)) }

func keysText(all keys) []byte {
	text := []byte(derivedNote)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		text = conf.AppendProperty(text, key, all[key])
	}
	return text
}

// WritePrivate durably replaces a file that only its owner can read. It leaves one alone that has the text already,
// so that a server starts on a full disk.
func WritePrivate(path string, text []byte) error {
	if old, err := os.ReadFile(path); err == nil && string(old) == string(text) {
		return nil
	}
	return vfs.Private{}.WriteFileAtomic(path, text)
}

// writeProfile writes what the tools on this host need to reach the cluster.
func (f *File) writeProfile(broker *conf.Broker, hosts []string) error {
	user, err := auth.ParseCredentials(broker.InnerClientAuthenticationCredentials)
	if err != nil {
		return fmt.Errorf("innerClientAuthenticationCredentials: %w", err)
	}
	all := keys{
		"namesrvAddr": f.keys(Broker, hosts)["namesrvAddr"], "accessKey": user.AccessKey, "secretKey": user.SecretKey,
		"clusterSecretFile": broker.ClusterSecretFile,
	}
	if broker.ClusterAuthMode == "inbound" { // The name servers have another cluster too.
		all["clusterAuthMode"] = broker.ClusterAuthMode
		all["brokerClusterName"] = broker.BrokerClusterName
	}
	if broker.TLSEnable || broker.TLSServerMode == "enforcing" {
		maps.Copy(all, keys{
			"tls.enable": "true", "tls.client.trustCertPath": broker.TLSClientTrustCertPath,
			"tls.client.certPath": broker.TLSClientCertPath, "tls.client.keyPath": broker.TLSClientKeyPath,
			"tls.client.keyPassword": broker.TLSClientKeyPassword,
		})
		if broker.TLSClientAuthServer {
			all["tls.client.authServer"] = "true"
		}
	}
	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	return writeKeys(f.profilePath(), all)
}

// learnedHosts returns the hosts that the quorum last reported, unless the file's list was edited since.
func (f *File) learnedHosts() []string {
	saved, _ := readKeys(f.partPath("hosts")) // The quorum reports them again.
	hosts := SplitHosts(saved["learned"])
	hasOwnPlace := f.isFurther() || slices.Contains(hosts, f.Host)
	if saved["configured"] != strings.Join(f.quorumHosts(), ";") || len(hosts) == 0 || !hasOwnPlace {
		return f.quorumHosts()
	}
	return hosts
}

func (f *File) saveHosts(hosts []string) error {
	return writeKeys(f.partPath("hosts"),
		keys{"configured": strings.Join(f.quorumHosts(), ";"), "learned": strings.Join(hosts, ";")})
}

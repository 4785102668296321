package container

import (
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// Identity names a broker in a container. It does not change with the broker's role.
type Identity struct {
	Cluster, Name string
	ID            int64
}

// String returns the form that Apache RocketMQ logs.
func (i Identity) String() string { return fmt.Sprintf("%s_%s_%d", i.Cluster, i.Name, i.ID) }

// Spec is a broker's configuration inside a container.
type Spec struct {
	Config   *conf.Broker
	Findings []conf.Finding

	file  string
	id    Identity
	ports []port
	paths []storePath
}

type port struct {
	key, host string
	number    int32
}

type storePath struct{ key, resolved string }

// LoadAll reads the files of brokerConfigPaths, and checks that the brokers can run together.
func LoadAll(c *conf.Container, env func(string) (string, bool)) (specs []*Spec, err error) {
	for _, file := range c.BrokerFiles() {
		spec, err := load(c, file, env)
		if err != nil {
			return nil, err
		}
		for _, other := range specs {
			if err := spec.conflict(other); err != nil {
				return nil, err
			}
		}
		specs = append(specs, spec)
	}
	return specs, nil
}

func load(c *conf.Container, file string, env func(string) (string, bool)) (*Spec, error) {
	overrides, err := inheritedKeys(c, file)
	if err != nil {
		return nil, err
	}
	b, report, err := conf.LoadTolerant[conf.Broker](file, overrides, env)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	s := &Spec{Config: b, Findings: report.Findings, file: file}
	s.id = Identity{b.BrokerClusterName, b.BrokerName, max(0, b.BrokerId)}
	if b.EnableDLegerCommitLog {
		s.id.ID, _ = strconv.ParseInt(b.DLegerSelfId[1:], 10, 64) // n2 is 2, and other forms are 0.
	}
	s.ports = append(serverPorts(b.BindAddress, b.ListenPort, b.FastListenPort, b.Metrics),
		port{"listenPort+1", b.BindAddress, b.HaListenPort}, port{"dLegerPeers", b.BindAddress, b.QuorumPort()})
	s.paths = []storePath{
		{"storePathRootDir", vfs.Resolve(b.StorePathRootDir)},
		{"storePathEpochFile", vfs.Resolve(b.StorePathEpochFile)},
		{"storePathBrokerIdentity", vfs.Resolve(b.StorePathBrokerIdentity)},
	}
	dirs, readOnly := b.CommitLogDirs()
	for _, dir := range dirs {
		s.paths = append(s.paths, storePath{"storePathCommitLog", vfs.Resolve(dir)})
	}
	for _, dir := range readOnly {
		s.paths = append(s.paths, storePath{"readOnlyCommitLogStorePaths", vfs.Resolve(dir)})
	}
	own := serverPorts(c.BindAddress, c.ListenPort, c.ListenPort-2, c.Metrics)
	return s, s.conflict(&Spec{file: "the container", ports: own})
}

// inheritedKeys returns the keys that the container decides for the broker of a file.
func inheritedKeys(c *conf.Container, file string) (map[string]string, error) {
	const maxFileSize = 1 << 20
	if info, err := os.Stat(file); err == nil {
		if !info.Mode().IsRegular() || info.Size() > maxFileSize {
			return nil, fmt.Errorf("%s is not a properties file", file)
		}
	}
	text, err := textfile.Read(file)
	if err != nil {
		return nil, fmt.Errorf("read a broker's file: %w", err)
	}
	given, err := conf.ParseProperties(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	keys := map[string]string{"listenPort": "6888"}
	known := conf.Keys(&conf.Broker{})
	for _, k := range known {
		if k.Group != "Server" && k.Group != "TLS" && k.Group != "Discovery" {
			continue
		}
		if value := conf.Values(c, []string{k.Name})[k.Name]; value != k.Default {
			keys[k.Name] = value
		}
	}
	hasKeys := false
	for _, p := range given {
		delete(keys, p.Key)
		hasKeys = hasKeys || slices.ContainsFunc(known, func(k conf.Key) bool { return k.Name == p.Key })
	}
	if !hasKeys {
		return nil, fmt.Errorf("%s contains no broker settings; want a properties file in UTF-8", file)
	}
	keys["isInBrokerContainer"], keys["haListenPort"] = "true", "0"
	if c.NamesrvAddr != "" {
		keys["namesrvAddr"] = c.NamesrvAddr
	}
	return keys, nil
}

func serverPorts(host string, listen, fast int32, m conf.Metrics) []port {
	ports := []port{{"listenPort", host, listen}, {"fastListenPort", host, fast}, {"healthPort", host, m.HealthPort}}
	if m.MetricsExporterType != "PROM" {
		return ports
	}
	if m.MetricsPromExporterHost != "" {
		host = m.MetricsPromExporterHost
	}
	return append(ports, port{"metricsPromExporterPort", host, m.MetricsPromExporterPort})
}

func (p port) wildcard() bool { return p.host == "" || p.host == "0.0.0.0" || p.host == "::" }

// conflict returns the reason why two brokers cannot run together, or nil. It does no I/O.
func (s *Spec) conflict(other *Spec) error {
	if s.id == other.id {
		return fmt.Errorf("%s has already been added to current broker container", s.id)
	}
	for _, a := range s.ports {
		for _, b := range other.ports {
			hostsOverlap := a.host == b.host || a.wildcard() || b.wildcard()
			if a.number > 0 && a.number == b.number && hostsOverlap {
				return fmt.Errorf("port conflict: %s of %s and %s of %s are both %d",
					a.key, s.file, b.key, other.file, a.number)
			}
		}
	}
	for _, a := range s.paths {
		for _, b := range other.paths {
			if vfs.Overlap(a.resolved, b.resolved) {
				return fmt.Errorf("two brokers cannot share a path: %s of %s overlaps %s of %s at %s",
					a.key, s.file, b.key, other.file, a.resolved)
			}
		}
	}
	return nil
}

// checksAccess reports whether the broker authenticates or authorizes its clients.
func (s *Spec) checksAccess() bool {
	keys := []string{"aclEnable", "authenticationEnabled", "authorizationEnabled"}
	values := conf.Values(s.Config, keys)
	return slices.ContainsFunc(keys, func(key string) bool { return values[key] == "true" })
}

package host

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
)

// keys are the settings of one part.
type keys = map[string]string

// relayTime is the portKeeperMillis of a group with an address. The keeper is needed only until that has moved.
const relayTime = "5000"

// Replicated reports whether the cluster has several hosts. A single server needs no controller.
func (f *File) Replicated() bool { return len(f.Hosts) > 1 }

// parts returns the parts that run on the host.
func (f *File) parts() []string {
	return slices.DeleteFunc([]string{Namesrv, Controller, Broker, Proxy, Console}, func(part string) bool {
		switch part {
		case Namesrv:
			return f.isFurther()
		case Controller:
			return f.isFurther() || !f.Replicated()
		}
		return part == Console && f.value(Console, "listen", "") == off
	})
}

// value returns what the file gives a part, or else usual.
func (f *File) value(part, key, usual string) string {
	if p, given := f.given[part][key]; given {
		return p.Value
	}
	return usual
}

// groupAddress returns the address in front of all replicas, or "".
func (f *File) groupAddress() string {
	floating := ""
	if f.FloatingIP.IsValid() {
		floating = net.JoinHostPort(f.FloatingIP.String(), f.value(Broker, "listenPort", "10911"))
	}
	return f.value(Broker, "groupAddress", floating)
}

// ClientNames returns the names and addresses under which clients reach a host.
func (f *File) ClientNames(host string) []string {
	names := []string{host}
	if f.FloatingIP.IsValid() {
		names = append(names, f.FloatingIP.String())
	}
	group, _, _ := net.SplitHostPort(f.groupAddress())
	for _, name := range []string{group, f.DNSName} {
		if name != "" && !HasHost(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// ReadyURL returns the address at which a program on the host asks whether that is ready.
func (f *File) ReadyURL() string { return f.endpointURL("/readyz") }

func (f *File) endpointURL(path string) string {
	return "http://" + net.JoinHostPort(reachable(f.MetricsHost), strconv.Itoa(f.MetricsPort)) + path
}

// TLSMode returns the broker's tls.server.mode.
func (f *File) TLSMode() string {
	return strings.ToLower(f.value(Broker, "tls.server.mode", "permissive"))
}

// NameServers returns the namesrvAddr of some hosts.
func (f *File) NameServers(hosts ...string) string {
	return join(hosts, f.value(Namesrv, "listenPort", "9876"))
}

// Endpoints returns the addresses of the proxies of some hosts.
func (f *File) Endpoints(hosts ...string) string {
	return join(hosts, f.value(Proxy, "grpcServerPort", "8081"))
}

func (f *File) controllers(hosts ...string) string {
	return join(hosts, strconv.Itoa(f.ControllerPort))
}

// localHost returns an address at which this process reaches a part.
func (f *File) localHost(part string) string {
	return reachable(f.value(part, "bindAddress", f.bindAddress()))
}

// reachable returns an address that leads to a local listener on the given one.
func reachable(bound string) string {
	if bound = strings.Trim(bound, "[]"); bound == "0.0.0.0" || bound == "::" || bound == "" {
		return "127.0.0.1"
	}
	return bound
}

func join(hosts []string, port string) string {
	addrs := make([]string, len(hosts))
	for i, h := range hosts {
		addrs[i] = net.JoinHostPort(h, port)
	}
	return strings.Join(addrs, ";")
}

// keys returns the settings of a part, if the given hosts run the name servers and controllers. The file overrides
// what is derived.
func (f *File) keys(part string, hosts []string) keys {
	all := f.derived(part, slices.Sorted(slices.Values(hosts)))
	for key, p := range f.given[part] {
		all[key] = p.Value
		path, isReference := strings.CutPrefix(p.Value, "file:")
		holdsUser := key == "initAuthenticationUser" || key == "innerClientAuthenticationCredentials"
		switch {
		case isReference && holdsUser:
			all[key] = "file:" + f.absolute(path)
		case namesCredential(key) && !strings.HasPrefix(path, "$"):
			all[key] = f.absolute(p.Value) // A tool reads the derived file from another folder.
		}
	}
	return all
}

func namesCredential(key string) bool {
	isTLSFile := strings.HasPrefix(key, "tls") && strings.HasSuffix(key, "Path")
	return isTLSFile || slices.Contains([]string{"clusterSecretFile", "clusterTrustCertPath", "authKeyPath"}, key)
}

func (f *File) derived(part string, hosts []string) keys {
	all := keys{"bindAddress": f.bindAddress(), "metricsExporterType": "PROM"}
	switch part {
	case Namesrv:
		all["kvConfigPath"] = filepath.Join(f.DataDir, "namesrv", "kvConfig.json")
	case Controller:
		var peers []string
		for _, h := range hosts {
			peers = append(peers, cluster.ControllerID(h)+"-"+f.controllers(h))
		}
		maps.Copy(all, keys{
			"controllerDLegerGroup": "castor", "controllerDLegerSelfId": cluster.ControllerID(f.Host),
			"controllerDLegerPeers": strings.Join(peers, ";"),
			"controllerStorePath":   filepath.Join(f.DataDir, "controller"),
		})
		if f.Added {
			all["controllerJoinOnly"] = "true"
		}
	case Broker:
		maps.Copy(all, f.derivedForBroker(hosts))
	case Proxy:
		name := f.value(Broker, "brokerClusterName", "DefaultCluster")
		if own := slices.Index(hosts, f.Host); own >= 0 { // It asks the name server of its own host first.
			hosts = slices.Concat(hosts[own:own+1], hosts[:own], hosts[own+1:])
		}
		maps.Copy(all, keys{
			"rocketMQClusterName": name, "proxyClusterName": name, "proxyName": f.Host,
			"namesrvAddr":        f.NameServers(hosts...),
			"remotingListenPort": "-1", // The port of gRPC serves both protocols.
		})
		if f.given[Proxy]["maxMessageSize"].Key == "maxMessageSize" { // Without a prefix, it is the cluster's limit.
			all["followBrokerMessageSize"] = "true"
		}
	case Console:
		local := "127.0.0.1"
		if isLoopback(f.Host) {
			local = f.Host
		}
		all = keys{"listen": net.JoinHostPort(local, "8082")}
		if strings.EqualFold(f.value(Broker, "authenticationEnabled", ""), "true") {
			all["login"] = "true" // The brokers would refuse each request of a visitor without one.
		}
		if f.isOpenContainer() {
			all["open"] = "true"
		}
	}
	return all
}

func (f *File) derivedForBroker(hosts []string) keys {
	all := keys{
		"brokerName": "broker-a", "brokerIP1": f.Host, "brokerIP2": f.Host, "namesrvAddr": f.NameServers(hosts...),
		"storePathRootDir": filepath.Join(f.DataDir, "store"),
	}
	if !f.Replicated() {
		return all
	}
	all["enableControllerMode"], all["controllerAddr"], all["supervisorMode"] = "true", f.controllers(hosts...), "ON"
	if f.site != "" {
		all["brokerZone"] = f.site
	}
	if addr := f.groupAddress(); addr != "" {
		all["groupAddress"], all["portKeeperMillis"] = addr, relayTime
	}
	if host, _, _ := net.SplitHostPort(f.groupAddress()); f.FloatingIP.IsValid() && host == f.FloatingIP.String() {
		all["groupAddressFloats"] = "true"
	}
	return all
}

// checkValues loads the configuration of each part, so that a bad file starts none of them.
func (f *File) checkValues() error {
	_, namesrvErr := load[conf.Namesrv](f, Namesrv)
	_, controllerErr := load[conf.Controller](f, Controller)
	if f.isFurther() {
		controllerErr = nil // This host is none of its peers.
	}
	_, brokerErr := load[conf.Broker](f, Broker)
	_, proxyErr := load[conf.Proxy](f, Proxy)
	if err := cmp.Or(namesrvErr, controllerErr, brokerErr, proxyErr); err != nil {
		return err
	}
	if p := f.given[Console]["listen"]; p.Value != "" && p.Value != off {
		if _, _, err := net.SplitHostPort(p.Value); err != nil {
			return p.Errorf("want host:port, such as 127.0.0.1:8082, or off, as the console's listen address")
		}
	}
	for part, key := range map[string]string{Namesrv: "listenPort", Broker: "listenPort", Proxy: "grpcServerPort"} {
		if p := f.given[part][key]; p.Value == "0" {
			return p.Errorf(
				"the cluster's other servers must know this listen port, so it cannot be 0 (chosen at random)")
		}
	}
	return nil
}

// load returns the configuration that the file gives a part. An error names the line of a bad value.
func load[T any, P conf.Of[T]](f *File, part string) (*T, error) {
	cfg, _, err := conf.Load[T, P]("", f.keys(part, f.quorumHosts()), nil)
	if bad, ok := errors.AsType[*conf.ValueError](err); ok && f.given[part][bad.Key].Line > 0 {
		return nil, f.given[part][bad.Key].Errorf("want %s", bad.Want)
	}
	if err != nil {
		return nil, fmt.Errorf("load %s, for the %s: %w", f.name, part, err)
	}
	return cfg, nil
}

// keepChanges merges the changes that were made at run time into next, the keys that the host's
// file gives now. base is what it gave at the last start, and live is the part's own file, so a
// key in which those two differ was changed at run time. Such a key keeps its value, and is listed
// in kept, unless the host's file has changed that key too.
func keepChanges(base, live, next keys) (merged keys, kept []string) {
	merged = maps.Clone(next)
	for _, key := range slices.Sorted(maps.Keys(live)) {
		before, had := base[key]
		now, has := next[key]
		editedInFile := had != has || before != now
		changedAtRunTime := !had || live[key] != before
		if changedAtRunTime && !editedInFile {
			merged[key] = live[key]
			kept = append(kept, key)
		}
	}
	return merged, kept
}

package sandbox

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
)

const (
	loopback = "127.0.0.1"
	// defaultQueues is the default of mqadmin updateTopic.
	defaultQueues = 8
	// segmentSize holds the largest message that the default maxMessageSize allows.
	segmentSize = 8 << 20
)

// Options describe a Sandbox. A port of 0 selects a free one.
type Options struct {
	Dir       string // The folder of all files. It must exist.
	Listen    string // The IP address to bind. Empty means loopback.
	Advertise string // The host at which clients reach the servers. Empty means Listen.

	NamesPort, BrokerPort, ProxyPort int

	Topics        []string          // Each has the form NAME[:TYPE[:QUEUES]].
	OrderedGroups []string          // Consumer groups with consumeMessageOrderly.
	Keys          map[string]string // Each goes to the brokers, to the proxy or to both.
	// Replicated starts three replicas and a controller. It needs the default hosts and ports.
	Replicated bool
}

// DiskKeys returns the keys of a broker that shares a workstation's disk. An existing store keeps
// the size of its segments.
func DiskKeys() map[string]string {
	return map[string]string{
		"mappedFileSizeCommitLog": strconv.Itoa(segmentSize),
		// Other files fill that disk, which is no reason to delete or refuse messages.
		"diskSpaceCleanForciblyRatio": "100", "diskSpaceWarningLevelRatio": "100",
	}
}

// plan holds Options in checked form.
type plan struct {
	hosts
	topics     []topic
	brokerKeys map[string]string
	proxyKeys  map[string]string
}

func newPlan(o Options) (p plan, err error) {
	p.hosts, err = parseHosts(o.Listen, o.Advertise)
	if err != nil {
		return p, err
	}
	for _, text := range o.Topics {
		t, err := parseTopic(text)
		if err != nil {
			return p, fmt.Errorf("cannot create the topic %q: %w", text, err)
		}
		if slices.ContainsFunc(p.topics, func(other topic) bool { return other.name == t.name }) {
			return p, fmt.Errorf("topic %s is given twice", t.name)
		}
		p.topics = append(p.topics, t)
	}
	for _, name := range o.OrderedGroups {
		if err := schema.ValidateGroup(name); err != nil {
			return p, fmt.Errorf("cannot create the ordered consumer group %q: %w", name, err)
		}
	}
	p.brokerKeys, p.proxyKeys, err = splitKeys(o.Keys)
	return p, err
}

// hosts holds the address that the servers bind, that at which they reach each other, and the host
// that clients are told.
type hosts struct{ bind, inner, advertised string }

func parseHosts(listen, advertise string) (hosts, error) {
	ip, err := netip.ParseAddr(cmp.Or(listen, loopback))
	switch {
	case err != nil:
		return hosts{}, fmt.Errorf("-listen is %q, but must be an IP address without a port", listen)
	case !netw.IsHost(advertise):
		return hosts{}, fmt.Errorf("-advertise is %q, but must be a host name or IP address without a port", advertise)
	}
	h := hosts{bind: ip.String(), inner: ip.String(), advertised: cmp.Or(advertise, ip.String())}
	if told, err := netip.ParseAddr(h.advertised); err == nil && told.IsUnspecified() {
		return hosts{}, fmt.Errorf("clients cannot connect to %s; give -advertise the host that they use",
			h.advertised)
	}
	if ip.IsUnspecified() {
		h.inner = loopback
	}
	return h, nil
}

type topic struct {
	name, messageType string
	queues            int32
}

func parseTopic(text string) (topic, error) {
	name, rest, _ := strings.Cut(text, ":")
	messageType, count, counted := strings.Cut(rest, ":")
	t := topic{name: name, messageType: cmp.Or(strings.ToUpper(messageType), "NORMAL"), queues: defaultQueues}
	if err := schema.ValidateTopic(name); err != nil {
		return t, err
	}
	attribute := schema.TopicAttributes[schema.MessageType]
	if err := attribute.Check(t.messageType); err != nil {
		return t, fmt.Errorf("the type in NAME[:TYPE[:QUEUES]]: %w", err)
	}
	if counted {
		n, err := strconv.ParseInt(count, 10, 32)
		if err != nil || n < 1 {
			return t, errors.New("the queues in NAME[:TYPE[:QUEUES]] must be a number above 0")
		}
		t.queues = int32(n)
	}
	return t, nil
}

// A sandbox chooses the places and roles of its servers, and has no companion processes. Its servers
// use neither TLS between each other nor exporters.
var (
	fixedKeys = []string{
		"bindAddress", "listenPort", "haListenPort", "grpcServerPort", "remotingListenPort", "brokerIP1", "brokerIP2",
		"groupAddress", "namedAddresses", "namedGroupAddresses", "namesrvAddr", "controllerAddr", "storePathRootDir",
		"brokerConfigPath", "brokerName", "brokerId", "brokerRole", "enableControllerMode", "enableDLegerCommitLog",
		"proxyMode", "watchdogTimeoutMillis", "portKeeperMillis", "supervisorMode", "storePathCommitLog",
		"storePathEpochFile", "storePathBrokerIdentity",
	}
	fixedGroups = []string{"TLS", "Metrics"}
)

// splitKeys gives each key to the servers that declare it.
func splitKeys(given map[string]string) (broker, proxy map[string]string, _ error) {
	broker = map[string]string{}
	proxy = map[string]string{}
	ofBroker := conf.Keys(new(conf.Broker))
	ofProxy := conf.Keys(new(conf.Proxy))
	var names []string
	for i, k := range slices.Concat(ofBroker, ofProxy) {
		names = append(names, k.Name)
		value, ok := given[k.Name]
		switch {
		case !ok:
		case slices.Contains(fixedKeys, k.Name) || slices.Contains(fixedGroups, k.Group):
			return nil, nil, fmt.Errorf("%s cannot be set: a test broker has fixed addresses, folders, roles, "+
				"TLS and metrics", k.Name)
		case i < len(ofBroker):
			broker[k.Name] = value
		default:
			proxy[k.Name] = value
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	for _, key := range slices.Sorted(maps.Keys(given)) {
		if !slices.Contains(names, key) {
			return nil, nil, fmt.Errorf("neither a broker nor a proxy uses the setting %q%s",
				key, cli.SettingHint(key, names))
		}
	}
	return broker, proxy, nil
}

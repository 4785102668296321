package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/remoting"
)

const (
	clusterName     = "chaos"
	groupName       = "broker-a"
	loopback        = "127.0.0.1"
	controllerCount = 3
	brokerCount     = 3
	// These subcommands run the servers with the hooks Disk and Clock.
	controllerCommand = "chaos-controller"
	brokerCommand     = "chaos-broker"
)

// clusterKind selects the equipment of a cluster. Process faults run on a direct one, because the
// simulated network accepts connections for dead processes and small disks are in memory.
type clusterKind string

const (
	direct           clusterKind = ""
	simulatedNetwork clusterKind = "network"
	smallDisks       clusterKind = "disks"
	// Here all topics with consumers have keep.unread, and each round begins with slipInTurn.
	keptTopics clusterKind = "kept"
)

var keysOfKind = map[clusterKind]map[string]string{smallDisks: smallDiskKeys, keptTopics: keptTopicKeys}

type clusterOptions struct {
	dir        string
	binary     string
	kind       clusterKind
	mode       string // The value of -mode.
	brokerKeys map[string]string
	delay      time.Duration // The value of -delay.
	// adjust, unless nil, changes the cluster before its processes start.
	adjust func(*cluster) error
}

// cluster is a name server, the controllers and the brokers of one group, as local processes.
type cluster struct {
	clusterOptions
	namesrv     *process
	controllers []*process
	brokers     []*process
	network     *network  // Nil unless the kind is simulatedNetwork.
	wan         wan       // Unused unless the mode has sites.
	delayLine   delayLine // Unused without -delay.
	client      *remoting.Client

	nextControllerID int
	timeline         timeline
}

// startCluster returns when all brokers are in sync. Call close after an error too.
func startCluster(ctx context.Context, o clusterOptions) (*cluster, error) {
	c := &cluster{clusterOptions: o, client: remoting.NewClient(nil, nil)}
	if c.wan.delay = o.delay; o.usesDelayLine() {
		if err := c.delayLine.open(o.delay); err != nil {
			return c, err
		}
	}
	if o.kind == simulatedNetwork {
		_, reached := o.hosts()
		c.network = newNetwork(reached)
	}
	if err := c.configure(); err != nil {
		return c, err
	}
	if keys := fixedModes[o.mode]; keys != nil {
		c.fixRoles(keys)
		c.timeline.fixedRoles = true
	}
	switch o.mode {
	case threeSites, twoSites, twoSitesAlone:
		if err := c.spread(siteLayouts[o.mode]); err != nil {
			return c, err
		}
	case dledgerMode:
		c.embedControllers()
	case containerMode:
		if err := c.addNeighbours(); err != nil {
			return c, err
		}
	}
	if o.adjust != nil {
		if err := o.adjust(c); err != nil {
			return c, err
		}
	}
	for _, p := range c.servers() {
		if err := c.equip(p); err != nil {
			return c, err
		}
	}
	for _, p := range c.all() {
		if err := errors.Join(p.writeConfig(), p.start()); err != nil {
			return c, err
		}
	}
	return c, c.waitHealthy(ctx)
}

func (c *cluster) configure() error {
	bound, reached := c.hosts()
	ports, err := freeport.Find(bound, 1+controllerCount+2*c.replicas())
	if err != nil {
		return err
	}
	c.namesrv = c.newProcess("namesrv", "namesrv", reached, ports[0], map[string]string{
		"kvConfigPath":    "kv.json",
		"configStorePath": "namesrv.properties",
	})
	for i, port := range ports[1 : 1+controllerCount] {
		p := c.newProcess(controllerCommand, fmt.Sprint("controller-", i), c.nextHost(), port, map[string]string{
			"controllerDLegerGroup": clusterName,
			selfIDKey:               c.newControllerID(),
			"controllerStorePath":   "store",
			"configStorePath":       "controller.properties",
		})
		c.controllers = append(c.controllers, p)
	}
	for _, p := range c.controllers {
		p.keys[peersKey] = peerList(c.controllers)
	}
	ports = ports[1+controllerCount:]
	for i := range c.replicas() {
		host := c.nextHost()
		keys := map[string]string{
			"brokerClusterName":           clusterName,
			"brokerName":                  groupName,
			"brokerIP1":                   host,
			"brokerIP2":                   host,
			"namesrvAddr":                 c.namesrv.addr,
			"fastListenPort":              "-1",
			"haListenPort":                ports[2*i+1],
			"enableControllerMode":        "true",
			"controllerAddr":              strings.Join(addrsOf(c.controllers), ";"),
			"storePathRootDir":            "store",
			"mappedFileSizeCommitLog":     "67108864",
			"diskMaxUsedSpaceRatio":       "97",
			"diskSpaceCleanForciblyRatio": "98",
			"diskSpaceWarningLevelRatio":  "99",
			"recallMessageEnable":         "true",
			"transactionTimeOut":          "500",
			"transactionCheckInterval":    "1000",
			"transactionCheckMax":         "1000",
		}
		maps.Copy(keys, keysOfKind[c.kind])
		maps.Copy(keys, c.brokerKeys)
		p := c.newProcess(brokerCommand, fmt.Sprint("broker-", i), host, ports[2*i], keys)
		c.brokers = append(c.brokers, p)
	}
	return nil
}

// nextHost returns the IP address that the next controller or broker advertises.
func (c *cluster) nextHost() string {
	if _, reached := c.hosts(); c.network == nil {
		return reached
	}
	return fmt.Sprint("127.0.1.", len(c.servers())+1)
}

func (c *cluster) newProcess(command, name, host, port string, keys map[string]string) *process {
	bound, _ := c.hosts()
	keys["listenPort"], keys["bindAddress"] = port, bound
	return &process{
		name: name, addr: net.JoinHostPort(host, port), dir: filepath.Join(c.dir, name),
		binary: c.binary, command: command, keys: keys, network: c.network,
		quorumAddr: net.JoinHostPort(host, port),
	}
}

// equip gives a server its small disk or its listeners on the simulated network.
func (c *cluster) equip(p *process) (err error) {
	switch c.kind {
	case smallDisks:
		err = p.mount()
	case simulatedNetwork:
		host, port, _ := net.SplitHostPort(p.addr)
		err = c.network.listen(p.name, host, port)
		if haPort, ok := p.keys["haListenPort"]; ok {
			err = errors.Join(err, c.network.listen(p.name, host, haPort))
		}
	}
	return err
}

// servers returns the controllers and the brokers.
func (c *cluster) servers() []*process { return slices.Concat(c.controllers, c.brokers) }

func (c *cluster) all() []*process {
	if c.namesrv == nil {
		return nil
	}
	return append([]*process{c.namesrv}, c.servers()...)
}

// close kills all processes and waits until their port keepers have exited.
func (c *cluster) close() (err error) {
	for _, p := range c.all() {
		err = errors.Join(err, p.kill(), p.unmount())
	}
	if c.network != nil {
		c.network.close()
	}
	c.client.Close()
	err = errors.Join(err, forEach(c.brokers, (*process).waitKeepersGone))
	c.wan.close()
	c.delayLine.close()
	return err
}

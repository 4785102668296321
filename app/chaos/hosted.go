package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// In dledgerMode the controllers run inside the brokers' processes.
	dledgerMode = "dledger"
	// In containerMode each broker shares a process with a single broker on a healthy disk.
	containerMode    = "container"
	containerCommand = "chaos-container"
	neighbourFolder  = "chaos-neighbour"
)

// hostedFaults names the faults of these modes, in order.
var hostedFaults = map[string][]string{
	dledgerMode: {
		"kill-master", "empty-replica", "kill-leader", "stop-master", "end-master", "kill-two", "switch",
		"hung-disk", "rolling", "kill-replica", "stop-replica", "stop-leader", "broken-disk", "kill-names",
	},
	containerMode: {
		"hung-disk", "kill-master", "broken-disk", "hung-copy", "end-master", "empty-replica", "kill-two",
		"switch", "rolling", "broken-copy", "slow-disk", "kill-replica", "kill-leader", "kill-names",
	},
}

func namedFaults(all []fault, names []string) (selected []fault) {
	for _, name := range names {
		if i := slices.IndexFunc(all, func(f fault) bool { return f.name == name }); i >= 0 {
			selected = append(selected, all[i])
		}
	}
	return selected
}

// voters returns the processes that run a controller.
func (c *cluster) voters() []*process {
	if c.mode == dledgerMode {
		return c.brokers
	}
	return c.controllers
}

// embedControllers gives each broker the port and the id of a controller.
func (c *cluster) embedControllers() {
	for i, p := range c.brokers {
		delete(p.keys, "enableControllerMode")
		delete(p.keys, "controllerAddr")
		controller := c.controllers[i]
		p.keys["enableDLegerCommitLog"] = "true"
		p.quorumAddr = controller.addr
		p.keys["dLegerPeers"], p.keys["dLegerSelfId"] = controller.keys[peersKey], controller.keys[selfIDKey]
	}
	c.controllers = nil
}

// addNeighbours turns each broker's process into a container.
func (c *cluster) addNeighbours() error {
	bound, reached := c.hosts()
	ports, err := freeport.Find(bound, len(c.brokers))
	if err != nil {
		return err
	}
	for i, p := range c.brokers {
		keys := maps.Clone(p.keys)
		keys["brokerName"], keys["enableControllerMode"], keys["namesrvAddr"] = "neighbour", "false", ""
		p.command = containerCommand
		p.neighbour = c.newProcess("", p.name+"/"+neighbourFolder, reached, ports[i], keys)
		text := fmt.Appendf(nil, "listenPort=0\nbindAddress=%s\nbrokerConfigPaths=%s:%s\n",
			loopback, p.path("conf.properties"), p.neighbour.configFile())
		err = errors.Join(err, p.neighbour.writeConfig(), os.WriteFile(p.configFile(), text, 0o600))
	}
	return err
}

func (p *process) configFile() string {
	if p.neighbour != nil {
		return p.path("container.properties")
	}
	return p.path("conf.properties")
}

func onNeighbourDisk(path string) bool { return strings.Contains(path, "/"+neighbourFolder+"/") }

// checkNeighbours checks that the second broker of each running container accepts a message.
func (c *cluster) checkNeighbours(ctx context.Context) error {
	h := header.SendMessageRequest{
		ProducerGroup: "chaos", Topic: "neighbour", DefaultTopic: rocketmq.AutoCreateTopic, BornTimestamp: 1,
	}
	send := request{Code: code.SendMessage, Header: &h, Body: []byte("probe")}
	for _, p := range c.brokers {
		if p.neighbour == nil || !p.responsive.Load() {
			continue
		}
		if err := retry(ctx, func() error { return c.call(ctx, p.neighbour.addr, send) }); err != nil {
			return fmt.Errorf("the other broker in the container of %s does not accept messages: %w", p.name, err)
		}
	}
	return nil
}

// checkVoters checks that each broker's controller is a member, and that the master's follows.
func (c *cluster) checkVoters(ctx context.Context) error {
	if c.mode != dledgerMode {
		return nil
	}
	m, err := master(ctx, c)
	for _, p := range c.brokers {
		view := c.metadata(ctx, p)
		members := strings.Count(view.Peers, ";")
		masterLeads := p == m && view.IsLeader
		if view.ControllerLeaderID == "" || members != len(c.brokers) || masterLeads {
			return fmt.Errorf("the quorum has not settled: %s reports %+v", p.name, view)
		}
	}
	return err
}

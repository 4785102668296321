package conf

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/typed"
)

const (
	controllerFolder = "DLedgerController"
	raftFile         = "raft.db"
)

var jRaftKeys = []string{"controllerType", "jRaftGroupId", "jRaftServerId", "jRaftInitConf", "jRaftControllerRPCAddr"}

// deriveQuorum fills the quorum from the jRaft keys. Members are named by their position, and use
// their RPC address, which the brokers know, for raft as well.
func (l *loader) deriveQuorum(c *Controller) error {
	value := func(key string) string { return cmp.Or(typed.Plain(l.given[key]), l.java[key].Default) }
	if c.ControllerDLegerSelfId != "" || !strings.EqualFold(value("controllerType"), "jRaft") {
		return nil
	}
	members := split(value("jRaftInitConf"), ",")
	addrs := split(value("jRaftControllerRPCAddr"), ",")
	if len(addrs) < len(members) {
		return fmt.Errorf("jRaftControllerRPCAddr: want an address for each of the %d members of jRaftInitConf",
			len(members))
	}
	self := slices.Index(members, value("jRaftServerId"))
	if self < 0 {
		return fmt.Errorf("jRaftServerId: %s is not in jRaftInitConf", quoteOdd(value("jRaftServerId")))
	}
	peers := make([]string, len(members))
	for i := range members {
		if err := checkAddr(addrs[i]); err != nil {
			return fmt.Errorf("jRaftControllerRPCAddr: %w", err)
		}
		peers[i] = fmt.Sprintf("n%d-%s", i, addrs[i])
	}
	c.ControllerDLegerSelfId = fmt.Sprintf("n%d", self)
	c.ControllerDLegerGroup = cmp.Or(c.ControllerDLegerGroup, value("jRaftGroupId"))
	c.ControllerDLegerPeers = cmp.Or(c.ControllerDLegerPeers, strings.Join(peers, ";"))
	l.report.Findings = slices.DeleteFunc(l.report.Findings, func(f Finding) bool {
		return f.Kind == NotSupported && slices.Contains(jRaftKeys, f.Key)
	})
	l.report.adjusted("controllerDLegerPeers", c.ControllerDLegerPeers,
		"derived from the jRaft keys; this member is "+c.ControllerDLegerSelfId)
	return nil
}

// memberDirectory returns the directory of this member's state. Members on one host may share
// controllerStorePath, so each new one gets a subdirectory. Existing state stays where it is.
func (c *Controller) memberDirectory() string {
	own := filepath.Join(c.ControllerStorePath, "raft-"+url.PathEscape(c.ControllerDLegerSelfId))
	if exists(own) {
		return own
	}
	if c.sharesHost() && !exists(filepath.Join(c.ControllerStorePath, raftFile)) {
		return own
	}
	return c.ControllerStorePath
}

func (c *Controller) sharesHost() bool {
	peers, _ := Peers(c.ControllerDLegerPeers)
	members := map[string]int{}
	ownHost := ""
	for _, p := range peers {
		host, _, _ := net.SplitHostPort(p.Addr)
		if net.ParseIP(host).IsLoopback() {
			host = "localhost"
		}
		members[host]++
		if p.ID == c.ControllerDLegerSelfId {
			ownHost = host
		}
	}
	return members[ownHost] > 1
}

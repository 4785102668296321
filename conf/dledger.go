package conf

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// DLedger are the keys of a group whose brokers elect their master themselves.
type DLedger struct {
	// Run in controller mode, with one controller inside each broker's process.
	EnableDLegerCommitLog bool `conf:"enableDLegerCommitLog" default:"false" apply:"startup" scope:"process"`
	// Name of the quorum. Empty: brokerName.
	DLegerGroup string `conf:"dLegerGroup" apply:"restart" scope:"process"`
	// Members of the broker group and the addresses of their controllers, id-host:port separated by
	// semicolons.
	DLegerPeers string `conf:"dLegerPeers" apply:"restart" scope:"process"`
	// The id of this broker in dLegerPeers.
	DLegerSelfId string `conf:"dLegerSelfId" apply:"restart" scope:"process"`
	// The member that is master while it is in sync. Further ones, after semicolons, win the
	// elections among equals.
	PreferredLeaderId string `conf:"preferredLeaderId" apply:"restart" scope:"process"`
	// Directories of Apache RocketMQ's DLedger log, separated by commas. Only castor store import
	// reads them.
	StorePathDLedgerCommitLog string `conf:"storePathDLedgerCommitLog" apply:"deny" scope:"process"`

	// AllAckGiven is no key. It means that allAckInSyncStateSet overrides the group's default.
	AllAckGiven bool
}

// noteGiven records that a key has been set. It reports whether that matters even if the key keeps
// its value.
func (d *DLedger) noteGiven(key string) bool {
	if key != allAckKey || !d.EnableDLegerCommitLog || d.AllAckGiven {
		return false
	}
	d.AllAckGiven = true
	return true
}

// Copies returns the number of replicas that must hold an acknowledged message in controller mode,
// or 0 for the whole SyncStateSet. A DLedger group needs a majority at least. Unless the key is set,
// one that is new, which means founded at format level 3, needs no more than that.
func (b *Broker) Copies(newGroup bool) int {
	copies := max(1, int(b.InSyncReplicas))
	majorityByDefault := newGroup && !b.AllAckGiven
	majoritySuffices := !b.AllAckInSyncStateSet || majorityByDefault
	if b.EnableDLegerCommitLog && majoritySuffices {
		members := len(split(b.DLegerPeers, ";"))
		return min(members, max(copies, members/2+1))
	}
	if b.AllAckInSyncStateSet {
		return 0
	}
	return copies
}

// QuorumPort returns the port of the broker's own controller, or 0 if it has none.
func (d *DLedger) QuorumPort() int32 {
	_, text, _ := net.SplitHostPort(d.peerAddr(d.DLegerSelfId))
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || !d.EnableDLegerCommitLog {
		return 0
	}
	return int32(port)
}

// IsPreferredLeader reports whether this broker is the first of preferredLeaderId.
func (d *DLedger) IsPreferredLeader() bool {
	return d.EnableDLegerCommitLog && slices.Index(split(d.PreferredLeaderId, ";"), d.DLegerSelfId) == 0
}

// peerAddr returns "" for an unknown member.
func (d *DLedger) peerAddr(id string) string {
	peers, _ := Peers(d.DLegerPeers)
	if i := slices.IndexFunc(peers, func(p Peer) bool { return p.ID == id }); i >= 0 {
		return peers[i].Addr
	}
	return ""
}

func joinAddrs(peers []Peer) string {
	addrs := make([]string, len(peers))
	for i, p := range peers {
		addrs[i] = p.Addr
	}
	return strings.Join(addrs, ";")
}

// completeDLedger derives the keys of controller mode. Weaker acknowledgements are overridden and
// not refused, because Apache RocketMQ writes those defaults into the file and ignores them.
func (b *Broker) completeDLedger(r *Report) {
	peers, err := Peers(b.DLegerPeers)
	if !b.EnableDLegerCommitLog || err != nil {
		return
	}
	if !b.EnableControllerMode {
		b.EnableControllerMode = true
		b.ControllerAddr = joinAddrs(peers)
	}
	const reason = "with enableDLegerCommitLog=true an acknowledgement needs a majority"
	majority := int32(len(peers)/2 + 1)
	if b.MinInSyncReplicas > 0 && b.MinInSyncReplicas < majority {
		r.adjusted("minInSyncReplicas", fmt.Sprint(majority), reason)
	}
	b.MinInSyncReplicas = max(b.MinInSyncReplicas, majority)
	if b.BrokerIP2 == "" { // The other members are known to reach this host.
		b.BrokerIP2, _, _ = net.SplitHostPort(b.peerAddr(b.DLegerSelfId))
	}
	if slices.Contains(split(b.PreferredLeaderId, ";"), b.DLegerSelfId) {
		b.BrokerElectionPriority = 0
	}
}

// avoidQuorumPort moves the replication port, which Apache RocketMQ does not open in this mode.
func (b *Broker) avoidQuorumPort(r *Report) {
	if port := b.QuorumPort(); port != 0 && port == b.HaListenPort {
		b.HaListenPort = 0
		r.adjusted("haListenPort", "0", fmt.Sprintf("dLegerPeers uses %d, so replication takes a free port", port))
	}
}

// checkDLedger rejects contradictory keys.
func (b *Broker) checkDLedger() error {
	if !b.EnableDLegerCommitLog {
		return nil
	}
	peers, err := Peers(b.DLegerPeers)
	members := int32(len(peers))
	port := b.QuorumPort()
	switch {
	case err != nil:
		return fmt.Errorf("dLegerPeers: %w", err)
	case members == 0:
		return errors.New("enableDLegerCommitLog=true needs dLegerPeers")
	case b.ControllerAddr != joinAddrs(peers):
		return errors.New(
			"enableDLegerCommitLog contradicts enableControllerMode with a controllerAddr other than dLegerPeers")
	case port == 0:
		return fmt.Errorf("dLegerSelfId=%q is not in dLegerPeers", b.DLegerSelfId)
	case port == b.ListenPort || port == b.FastListenPort:
		return fmt.Errorf("dLegerPeers contradicts listenPort=%d: both need port %d", b.ListenPort, port)
	case b.AsyncLearner:
		return errors.New("asyncLearner=true contradicts enableDLegerCommitLog=true: " +
			"every member counts for the majority")
	case b.InSyncReplicas > members && !b.AllAckInSyncStateSet:
		return fmt.Errorf("inSyncReplicas=%d contradicts dLegerPeers: want at most %d", b.InSyncReplicas, members)
	case b.MinInSyncReplicas <= members/2 || b.MinInSyncReplicas > members:
		return fmt.Errorf("minInSyncReplicas=%d contradicts dLegerPeers: want %d to %d",
			b.MinInSyncReplicas, members/2+1, members)
	}
	for _, id := range split(b.PreferredLeaderId, ";") {
		if b.peerAddr(id) == "" {
			return fmt.Errorf("preferredLeaderId=%q is not in dLegerPeers", id)
		}
	}
	return nil
}

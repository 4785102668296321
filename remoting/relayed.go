package remoting

import (
	"errors"
	"os"

	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

// ErrRelayed means that a connection leads to another replica than the dialed one.
var ErrRelayed = errors.New("the broker at this address is down; its port keeper relays only producers and consumers")

// Relayed reports whether the peer dialed a broker that is down, whose port keeper relays it here.
func (c *Conn) Relayed() bool { return c.relayed }

// refuseRelayed refuses a relayed request that only the dialed broker could serve, and reports
// whether it did. Otherwise tools, controllers and replicas would mistake this broker for the one
// that is down.
func refuseRelayed(r *Request) bool {
	if _, forwarded := r.Ext(rocketmq.HopField); !forwarded && !addressesProcess(code.Request(r.Code)) {
		return false
	}
	r.Reply(code.ServiceNotAvailable, ErrRelayed.Error(), nil, nil)
	return true
}

// addressesProcess reports whether a request concerns one broker process rather than its group.
func addressesProcess(c code.Request) bool {
	switch c {
	case code.UpdateBrokerConfig, code.GetBrokerConfig, code.GetBrokerRuntimeInfo,
		code.CleanExpiredConsumeQueue, code.DeleteExpiredCommitLog, code.TriggerDeleteFiles, code.GetColdDataFlowCtrInfo,
		code.SetCommitLogReadMode, code.CheckRocksDBCQWriteProgress, code.ExportRocksDBConfigToJSON,
		code.ExchangeBrokerHAInfo, code.GetBrokerHAStatus, code.GetBrokerEpochCache, code.ResetMasterFlushOffset,
		code.NotifyBrokerRoleChanged, code.NotifyMinBrokerIDChange, code.HandOver, code.GetRetirement,
		code.LeaveCluster, code.GetDiagnostics, code.GetAlertConditions, code.ReportMirror, code.AnnounceProxy,
		code.ExchangeDefinitions, code.SyncGroupSettings, code.GetReplicaSettings, code.GetReplicaTime,
		code.ReportReadings, code.ListSavedFiles, code.ReadSavedFile, code.SettleSavedFiles,
		code.DescribeOldPassword:
		return true
	}
	return false
}

// peerKind classifies a connection by its first producer or consumer request.
type peerKind byte

const (
	unknownPeer peerKind = iota
	clientPeer
	replicaPeer
)

// track records the facts about a request that the port keeper needs. The caller holds c.reading.
func (c *Conn) track(r *Request) {
	switch code.Request(r.Code) {
	case code.UnregisterClient:
		c.heartbeat = nil
		return
	case code.HeartBeat:
		c.heartbeat = c.heartbeat[:0]
		if len(r.frame) <= handoff.MaxHeartbeat {
			c.heartbeat = append(c.heartbeat, r.frame...)
		}
	case code.SendMessage, code.SendMessageV2, code.SendBatchMessage, code.PopMessage, code.PopLiteMessage:
	case code.PullMessage, code.LitePullMessage:
		if r.Language == code.Go {
			c.guardPull(r.Opaque)
		}
	default:
		return
	}
	if c.kind != unknownPeer {
		return
	}
	c.kind = replicaPeer
	if _, forwarded := r.Ext(rocketmq.HopField); !forwarded {
		c.kind = clientPeer
		c.keeper.AddClients(1)
		if c.Secure && r.Language == code.Java {
			c.guard(c.duplicateUnderTLS)
		} else if r.Language == code.Java {
			c.guard(c.duplicate)
		}
	}
}

// guard shares the socket with the port keeper, which ends the connection in an orderly way after a
// crash; see handoff.ConnState. The caller holds c.reading.
func (c *Conn) guard(duplicate func() (*os.File, error)) {
	if c.guarded {
		return
	}
	c.guarded = true
	socket, err := duplicate()
	if err != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		_ = socket.Close()
		return
	}
	c.connState = c.keeper.Guard(socket)
	c.setSendingLocked(c.sending)
}

// guardPull records a pull in the connection's connection state. The caller holds c.reading.
func (c *Conn) guardPull(opaque int32) {
	c.guard(c.duplicate)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.connState.Add(opaque)
}

// setSendingLocked sets c.sending and mirrors it in the connection state. Under TLS the keeper writes only an invalid
// record, which needs no boundary.
func (c *Conn) setSendingLocked(sending bool) {
	c.sending = sending
	c.connState.SetWriting(sending && !c.Secure)
}

// outputOffset returns the handoff.OutputOffset of the connection's socket.
func (c *Conn) outputOffset() int64 {
	socket, err := c.duplicate()
	if err != nil {
		return handoff.UnknownOffset
	}
	defer func() { _ = socket.Close() }()
	return handoff.OutputOffset(socket)
}

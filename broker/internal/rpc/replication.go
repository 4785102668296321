package rpc

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/broker/internal/replication/grouptime"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/broker/internal/replication/readiness"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/identity/record"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/commitlog"
)

var errNotSlave = code.New(code.SystemError, "this broker is not a slave")

// ReplicationHandlers answers controllers, replicas and tools about replication.
type ReplicationHandlers struct {
	HA        ha.Mode
	Readiness *readiness.Monitor
	CommitLog *commitlog.Log
	Guard     *Guard
	Conf      func() *conf.Broker
	Addr      string // The broker's own remoting address.
	Time      *grouptime.Watch
	Conflicts *record.Conflicts
}

// ReplicaTime serves GET_REPLICA_TIME.
func (x *ReplicationHandlers) ReplicaTime(r *remoting.Request) error {
	return replyJSON(r, new(x.Time.Report()))
}

// ExchangeHAInfo serves EXCHANGE_BROKER_HA_INFO, by which a replica finds the replication port. The
// body of the answer tells other replicas whether this one has a working master. A request with a body
// compares the origins of two logs instead.
func (x *ReplicationHandlers) ExchangeHAInfo(r *remoting.Request, h *header.ExchangeHAInfoRequest) error {
	if h.MasterHAAddress != "" {
		return code.New(code.SystemError,
			"masterHaAddress cannot be set by a request: the controllers or the name servers name the master")
	}
	if len(r.Body) > 0 {
		return x.compareOrigin(r)
	}
	if master, ok := x.HA.(*ha.Master); ok {
		if err := master.OpenPort(); err != nil {
			return err
		}
	}
	report := x.Readiness.Report()
	var answer header.Appender = &header.ExchangeHAInfoResponse{
		MasterHAAddress: x.HA.HAAddr(), MasterFlushOffset: header.Some(x.CommitLog.Flushed()), MasterAddress: x.Addr,
	}
	if x.Conf().EnableControllerMode {
		answer = rocketmq.WithFields(answer, routeext.GroupID, strconv.FormatUint(x.HA.GroupID(), 10))
	}
	return r.OK(answer, fastjson.Marshal(&report))
}

// DismissConflicts serves DISMISS_CONFLICTS. It blocks.
func (x *ReplicationHandlers) DismissConflicts(r *remoting.Request) error {
	dismissed, err := x.Conflicts.Dismiss()
	if err != nil {
		return err
	}
	return r.OK(nil, dismissed)
}

func (x *ReplicationHandlers) compareOrigin(r *remoting.Request) error {
	if !r.OnLane() {
		return x.Guard.Lanes.Control.Redo()
	}
	var other identity.Origin
	if err := fastjson.UnmarshalStandard(r.Body, &other); err != nil {
		return code.New(code.InvalidParameter, "cannot decode the request's description of a CommitLog: %v", err)
	}
	text, _ := json.Marshal(ha.AnswerOrigin(x.HA, other)) // Numbers and strings always encode.
	return r.OK(nil, text)
}

// RoleChanged serves NOTIFY_BROKER_ROLE_CHANGED. The role in the notice is ignored, because
// membership does not prove that the sender is a controller.
func (x *ReplicationHandlers) RoleChanged(r *remoting.Request, _ *header.NotifyBrokerRoleChangedRequest) error {
	if text, hasDecision := r.Ext(adminext.DecisionField); hasDecision {
		return x.Guard.recordDecision(r, text)
	}
	return replyEmpty(r, x.HA.RefreshRole())
}

// HandOver serves HAND_OVER, which precedes a planned election. It blocks.
func (x *ReplicationHandlers) HandOver(r *remoting.Request, h *header.HandOverRequest) error {
	return replyEmpty(r, x.HA.PrepareHandOver(h.MasterEpoch, h.BrokerID))
}

// ActingProgress serves FETCH_ACTING_PROGRESS. It blocks.
func (x *ReplicationHandlers) ActingProgress(r *remoting.Request, q *ha.ProgressRequest) error {
	slave, ok := x.HA.(*ha.Slave)
	if !ok {
		return errNotSlave
	}
	chunk, err := slave.HandBack(*q)
	if err != nil {
		return err
	}
	return r.OK(nil, chunk)
}

// LogTail serves FETCH_LOG_TAIL. It blocks.
func (x *ReplicationHandlers) LogTail(r *remoting.Request, q *ha.TailRequest) error {
	slave, ok := x.HA.(*ha.Slave)
	if !ok {
		return errNotSlave
	}
	records, err := slave.ReadTail(*q)
	if err != nil {
		return err
	}
	return r.OK(nil, records)
}

// FinishUpgrade serves FINISH_UPGRADE. It blocks.
func (x *ReplicationHandlers) FinishUpgrade(r *remoting.Request, u *adminext.Upgrade) error {
	level, err := u.Target()
	if err != nil {
		return code.New(code.InvalidParameter, "upgrade: %v", err)
	}
	return replyEmpty(r, ha.FinishUpgrade(x.HA, level, u.CheckOnly))
}

// Status serves GET_BROKER_HA_STATUS.
func (x *ReplicationHandlers) Status(r *remoting.Request) error {
	s := x.HA.Status()
	end := x.CommitLog.End()
	info := body.HARuntimeInfo{Master: s.Master, MasterCommitLogMaxOffset: end}
	if !s.Master {
		info.HAClientRuntimeInfo = body.HAClientRuntimeInfo{
			MasterAddr: s.From, MaxOffset: end, LastReadTimestamp: s.ReadTime, LastWriteTimestamp: s.SentTime,
		}
	}
	for _, id := range slices.Sorted(maps.Keys(s.Acked)) {
		acked := s.Acked[id]
		inSync := slices.Contains(s.Role.SyncStateSet, id)
		if inSync {
			info.InSyncSlaveNums++
		}
		info.HAConnectionInfo = append(info.HAConnectionInfo, body.HAConnectionRuntimeInfo{
			Addr: s.Addrs[id], Diff: end - acked, InSync: inSync, SlaveAckOffset: acked, TransferFromWhere: acked,
		})
	}
	return replyJSON(r, &info)
}

// EpochCache serves GET_BROKER_EPOCH_CACHE.
func (x *ReplicationHandlers) EpochCache(r *remoting.Request) error {
	c := x.Conf()
	if !c.EnableControllerMode {
		return code.New(code.SystemError, "this request only for controllerMode ")
	}
	id, _ := x.HA.BrokerID()
	cache := body.EpochEntryCache{
		BrokerID: id, BrokerName: c.BrokerName, ClusterName: c.BrokerClusterName, MaxOffset: x.CommitLog.End(),
	}
	epochs := x.HA.Status().Epochs
	for _, e := range epochs {
		_, end := epochs.At(e.Start)
		cache.EpochList = append(cache.EpochList, body.EpochEntry{Epoch: e.Epoch, StartOffset: e.Start, EndOffset: end})
	}
	return replyJSON(r, &cache)
}

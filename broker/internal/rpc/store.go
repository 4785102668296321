package rpc

import (
	"fmt"
	"slices"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/observe/inspect"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/unsupported"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/state"
)

// StoreHandlers serves the requests that search, list or clean the store.
type StoreHandlers struct {
	Tables     *state.Tables
	Index      *index.Index
	Store      interface{ WantClean(c store.Cleaning) }
	Inspect    *inspect.Service
	Duplicates *DuplicateFilter
	Owners     *access.Owners
	Call       func(*remoting.Request) brokerapi.Call
	// NewestCopy is txn.Service.NewestCopy.
	NewestCopy func(offset int64) (int64, bool)
}

// QueryByKey serves QUERY_MESSAGE.
func (x *StoreHandlers) QueryByKey(r *remoting.Request, h *header.QueryMessageRequest) (err error) {
	if h.LastKey != "" {
		return unsupported.ErrLastKey
	}
	if !slices.Contains([]string{"", "K", "U", "T"}, h.IndexType) {
		return code.New(code.InvalidParameter, "indexType is K, U or T, not %.20q", h.IndexType)
	}
	var records [][]byte
	var cutShort bool
	if !x.Duplicates.IsDuplicate(r, h.Topic, h.Key, h.MaxNum, h.BeginTimestamp, h.EndTimestamp) {
		q := inspect.KeyQuery{Topic: h.Topic, Key: h.Key, BeginMs: h.BeginTimestamp, EndMs: h.EndTimestamp}
		q.ByTag = h.IndexType == "T"
		q.MayRead = x.Owners.Retries(new(x.Call(r)), h.Topic)
		if !h.UniqueKeyQuery.Or(false) {
			q.Limit = h.MaxNum
		}
		if records, cutShort, err = x.Inspect.FindByKey(q); err != nil {
			return err
		}
	}
	var response header.QueryMessageResponse
	if len(records) == 0 {
		r.Reply(code.QueryNotFound, "can not find message, maybe time range not correct", &response, nil)
		return nil
	}
	response.IndexLastUpdateTimestamp, response.IndexLastUpdatePhyoffset = x.Index.LastUpdate()
	if cutShort {
		return r.OK(rocketmq.WithFields(&response, adminext.CutShortField, "true"), slices.Concat(records...))
	}
	return r.OK(&response, slices.Concat(records...))
}

// ViewMessage serves VIEW_MESSAGE_BY_ID.
func (x *StoreHandlers) ViewMessage(r *remoting.Request, h *header.ViewMessageRequest) error {
	call := x.Call(r)
	record, err := x.Inspect.MessageAt(call.Owner(), h.Offset)
	// A transaction can outlive its first record. A proxy reads it to learn whose it is.
	if moved, isOpen := x.NewestCopy(h.Offset); err != nil && isOpen && moved != h.Offset {
		record, err = x.Inspect.MessageAt(call.Owner(), moved)
	}
	if err != nil {
		return err
	}
	return r.OK(nil, record)
}

// TopicStats serves GET_TOPIC_STATS_INFO.
func (x *StoreHandlers) TopicStats(r *remoting.Request, h *header.GetTopicStatsInfoRequest) error {
	_, perTopic := r.Ext(adminext.PerTopicField)
	table, err := x.Inspect.TopicStats(h.Topic, perTopic, r.Conn.Alive)
	if err != nil {
		return err
	}
	return replyJSON(r, table)
}

// QueueUnits serves QUERY_CONSUME_QUEUE.
func (x *StoreHandlers) QueueUnits(r *remoting.Request, h *header.QueryConsumeQueueRequest) error {
	k := brokerapi.GroupQueue{Group: h.ConsumerGroup, Topic: h.Topic, QueueID: h.QueueID}
	units, err := x.Inspect.QueueUnits(k, h.Index, h.Count)
	if err != nil {
		return err
	}
	if units == nil {
		r.Reply(code.Success, fmt.Sprintf("Index %d of %d@%s is not exist!", h.Index, h.QueueID, h.Topic), nil, nil)
		return nil
	}
	return replyJSON(r, units)
}

// ConsumerOffsets serves GET_ALL_CONSUMER_OFFSET.
func (x *StoreHandlers) ConsumerOffsets(r *remoting.Request) error {
	return replyOffsets(r, x.Tables.OffsetTable())
}

// DelayOffsets serves GET_ALL_DELAY_OFFSET.
func (x *StoreHandlers) DelayOffsets(r *remoting.Request) error {
	return replyJSON(r, x.Tables.DelayOffsetTable())
}

// CleanQueues serves CLEAN_EXPIRED_CONSUMEQUEUE. The work continues after the reply.
func (x *StoreHandlers) CleanQueues(r *remoting.Request) error {
	x.Store.WantClean(store.CleanQueues)
	return r.OK(nil, nil)
}

// CleanLog serves DELETE_EXPIRED_COMMITLOG. The work continues after the reply.
func (x *StoreHandlers) CleanLog(r *remoting.Request) error {
	x.Store.WantClean(store.CleanExpired)
	return r.OK(nil, nil)
}

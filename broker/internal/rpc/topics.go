package rpc

import (
	"strconv"

	"github.com/castor-mq/castor/broker/internal/kinds/static"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/retention/expiry"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/cluster/paging"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// TopicHandlers serves the administration of topics.
type TopicHandlers struct {
	// LimitedOwner is Guard.LimitedOwner.
	LimitedOwner func(*remoting.Request) *limits.Owner

	Meta   *meta.Catalog
	Static *static.Service
	Expiry *expiry.Service
}

// Update serves UPDATE_AND_CREATE_TOPIC.
func (x *TopicHandlers) Update(r *remoting.Request, h *header.CreateTopicRequest) error {
	topic, err := requestedTopic(h)
	if err != nil {
		return err
	}
	return x.update(r, topic)
}

func (x *TopicHandlers) update(r *remoting.Request, topics ...body.TopicConfig) error {
	if err := x.admit(r, topics...); err != nil {
		return err
	}
	return replyEmpty(r, x.Meta.UpdateTopics(topics))
}

// admit charges the sender of a request for the queues that it adds to topics.
func (x *TopicHandlers) admit(r *remoting.Request, topics ...body.TopicConfig) error {
	if owner := x.LimitedOwner(r); owner != nil {
		for _, t := range topics {
			if err := x.Meta.AdmitWidth(*owner, t.TopicName, max(t.ReadQueueNums, t.WriteQueueNums)); err != nil {
				return err
			}
		}
	}
	return nil
}

// UpdateStatic serves UPDATE_AND_CREATE_STATIC_TOPIC.
func (x *TopicHandlers) UpdateStatic(r *remoting.Request, h *header.CreateTopicRequest, mapping *static.Mapping) error {
	topic, err := requestedTopic(h)
	if err != nil {
		return err
	}
	if err := x.admit(r, topic); err != nil {
		return err
	}
	if owner := x.LimitedOwner(r); owner != nil { // A mapping takes about twice its text.
		added := meta.Addition{Part: meta.MappingPart, Topic: topic.TopicName}
		if err := x.Meta.AdmitGrowth(*owner, added, 2*int64(len(r.Body))); err != nil {
			return err
		}
	}
	return replyEmpty(r, x.Static.Update(topic, mapping, h.Force.Or(false)))
}

func requestedTopic(h *header.CreateTopicRequest) (body.TopicConfig, error) {
	changes, err := meta.ParseAttributes(h.Attributes)
	return body.TopicConfig{
		TopicName: h.Topic, ReadQueueNums: h.ReadQueueNums, WriteQueueNums: h.WriteQueueNums, Perm: h.Perm,
		TopicFilterType: h.TopicFilterType, TopicSysFlag: h.TopicSysFlag.Or(0), Order: h.Order, Attributes: changes,
	}, err
}

// UpdateList serves UPDATE_AND_CREATE_TOPIC_LIST.
func (x *TopicHandlers) UpdateList(
	r *remoting.Request, _ *header.CreateTopicListRequest, list *body.CreateTopicListRequestBody,
) error {
	return x.update(r, list.TopicConfigList...)
}

// Delete serves DELETE_TOPIC_IN_BROKER.
func (x *TopicHandlers) Delete(r *remoting.Request, h *header.DeleteTopicRequest) error {
	return replyEmpty(r, x.Meta.DeleteTopic(h.Topic, reachOf(r)))
}

// Empty serves EMPTY_TOPIC.
func (x *TopicHandlers) Empty(r *remoting.Request, h *header.DeleteTopicRequest) error {
	count, err := x.Expiry.Empty(h.Topic)
	if err != nil {
		return err
	}
	return r.OK(nil, strconv.AppendInt(nil, count, 10))
}

// CleanUnused serves CLEAN_UNUSED_TOPIC.
func (x *TopicHandlers) CleanUnused(r *remoting.Request) error {
	return replyEmpty(r, x.Meta.DeleteUnusedQueues())
}

// Get serves GET_TOPIC_CONFIG.
func (x *TopicHandlers) Get(r *remoting.Request, h *header.GetTopicConfigRequest) error {
	t := x.Meta.Topic(h.Topic)
	if t == nil {
		return code.New(code.TopicNotExist, "No topic in this broker. topic: %s", meta.Clip(h.Topic))
	}
	answer := body.TopicConfigAndQueueMapping{TopicConfig: *t}
	if h.Lo.Or(false) {
		answer.MappingDetail = x.Meta.QueueMapping(h.Topic)
	}
	return replyJSON(r, &answer)
}

// List serves GET_ALL_TOPIC_CONFIG.
func (x *TopicHandlers) List(r *remoting.Request, h *header.GetAllTopicConfigRequest) error {
	var table body.TopicConfigAndMappingSerializeWrapper
	table.DataVersion = x.Meta.TopicsVersion()
	all := x.Meta.Topics()
	from, to := page(len(all), h.TopicSeq, h.MaxTopicNum, h.DataVersion, table.DataVersion)
	name := func(t *body.TopicConfig) string { return t.TopicName }
	total := &header.GetAllTopicConfigResponse{TotalTopicNum: int32(len(all))}
	return paging.Reply(r, total, all[from:to], name, func(topics []*body.TopicConfig) any {
		table.TopicConfigTable = make(map[string]body.TopicConfig, len(topics))
		table.TopicQueueMappingDetailMap = map[string]body.TopicQueueMappingDetail{}
		for _, t := range topics {
			table.TopicConfigTable[t.TopicName] = *t
			if m := x.Meta.QueueMapping(t.TopicName); m != nil {
				table.TopicQueueMappingDetailMap[t.TopicName] = *m
				table.MappingDataVersion = table.DataVersion
			}
		}
		return &table
	})
}

// ListSystem serves GET_SYSTEM_TOPIC_LIST_FROM_BROKER.
func (x *TopicHandlers) ListSystem(r *remoting.Request) error {
	return replyJSON(r, &body.TopicList{TopicList: x.Meta.SystemTopics()})
}

// maxPageRows is the default of Java's splitMetadataSize.
const maxPageRows = 2000

// page selects rows of a table. A caller that does not ask for a page gets all rows. One whose
// earlier pages came from another version of the table starts over.
func page(total int, seq, maxRows header.Opt[int32], callerVersion string, version body.DataVersion) (from, to int) {
	if !seq.Ok && !maxRows.Ok && callerVersion == "" {
		return 0, total
	}
	var known body.DataVersion
	if err := fastjson.Unmarshal([]byte(callerVersion), &known); err == nil && known == version {
		from = min(max(int(seq.Or(0)), 0), total)
	}
	n := maxPageRows
	if maxRows.Or(0) > 0 {
		n = min(n, int(maxRows.V))
	}
	return from, min(from+n, total)
}

package session

import (
	"cmp"
	"errors"
	"slices"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// maxCreations bounds the groups that a heartbeat creates with one confirmation.
const maxCreations = 500

// PrepareGroups creates the groups and retry topics of a heartbeat that another replica has
// received.
func (r *Registry) PrepareGroups(call brokerapi.Call, d *body.HeartbeatData) error {
	bounded := *d
	bounded.ConsumerDataSet = d.ConsumerDataSet[:min(len(d.ConsumerDataSet), MaxGroups)]
	_, busy, err := r.prepareGroups(&call, &bounded)
	return cmp.Or(err, busy)
}

// prepareGroups creates the groups of a heartbeat and their retry topics, and reports which
// consumers may join. busy is the refusal of a group that may succeed later. accepted is nil if the
// session has ended.
func (r *Registry) prepareGroups(call *brokerapi.Call, d *body.HeartbeatData) (accepted []bool, busy, _ error) {
	accepted = make([]bool, len(d.ConsumerDataSet))
	var missing []*meta.Consumer
	var places []int // It has the index in d of each of missing.
	for i := range d.ConsumerDataSet {
		data := &d.ConsumerDataSet[i]
		ordered := r.hasOrderedTopic(data, d.WithoutSub)
		var err error
		accepted[i], err = r.checkGroup(call, data, ordered)
		if call.MayBlock && errors.Is(err, brokerapi.ErrWouldBlock) {
			missing = append(missing, &meta.Consumer{Group: data.GroupName, Ordered: ordered, UnitMode: data.UnitMode})
			places = append(places, i)
		} else if err != nil {
			return nil, nil, err
		}
	}
	for list := range slices.Chunk(missing, maxCreations) {
		if !call.Session.Alive() { // A revocation also ends the creation of groups.
			return nil, nil, nil
		}
		if err := r.deps.Meta.PrepareConsumers(call.Owner(), list); err != nil {
			return nil, nil, err
		}
	}
	for i, k := range missing {
		if k.RetryRefusal != nil {
			return nil, nil, k.RetryRefusal
		}
		accepted[places[i]] = k.Refusal == nil
		if isBusy(k.Refusal) {
			busy = k.Refusal
		}
	}
	return accepted, busy, nil
}

// checkGroup reports whether a consumer may join. It returns brokerapi.ErrWouldBlock if the group
// or its retry topic has to be stored first.
func (r *Registry) checkGroup(call *brokerapi.Call, d *body.ConsumerData, ordered bool) (bool, error) {
	if d.ConsumeType == body.ConsumeActively && r.deps.Config().RejectPullConsumerEnable {
		return false, nil
	}
	group, err := r.deps.Meta.EnsureGroup(d.GroupName, false)
	if _, refused := errors.AsType[*code.Error](err); refused {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if call.MayForward && !r.deps.Meta.IsPrepared(group) {
		return false, brokerapi.ErrNotMaster
	}
	return true, r.deps.Meta.EnsureRetryTopic(group, ordered, d.UnitMode, false)
}

func isBusy(err error) bool {
	refusal, ok := errors.AsType[*code.Error](err)
	return ok && refusal.Code == code.SystemBusy
}

// hasOrderedTopic reports whether a consumer subscribes to a topic that is configured as ordered.
func (r *Registry) hasOrderedTopic(d *body.ConsumerData, withoutSub bool) bool {
	ordered := func(topic string) bool {
		t := r.deps.Meta.Topic(topic)
		return t != nil && t.Order
	}
	if !withoutSub {
		return slices.ContainsFunc(d.SubscriptionDataSet, func(s body.SubscriptionData) bool {
			return ordered(s.Topic)
		})
	}
	if settings := r.Group(d.GroupName).Settings(); settings != nil {
		for topic := range settings.Subscriptions {
			if ordered(topic) {
				return true
			}
		}
	}
	return false
}

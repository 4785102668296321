package session

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// Limits on one session, summed over all of its heartbeats.
const (
	MaxGroups            = 10_000
	MaxSubscriptionBytes = 32 << 20
)

// MaxNameLen bounds client ids and the names of producer groups.
const MaxNameLen = 1024

var heartbeatSeed = maphash.MakeSeed()

// keptHeartbeat is the last heartbeat of a session. A client repeats it until its subscriptions change.
type keptHeartbeat struct {
	hash  uint64
	data  *body.HeartbeatData // It is immutable, and nil if none is kept.
	bytes int                 // It is heartbeatBytes of data.
}

// EncodedHeartbeat is Heartbeat for the body of a request. It does not decode a repeated body again.
func (r *Registry) EncodedHeartbeat(call brokerapi.Call, encoded []byte) (resend bool, _ error) {
	hash := maphash.Bytes(heartbeatSeed, encoded)
	if d := r.keptHeartbeat(call.Session, hash); d != nil {
		return r.Heartbeat(call, d)
	}
	d := new(body.HeartbeatData)
	if err := fastjson.Unmarshal(encoded, d); err != nil {
		return false, fmt.Errorf("decode a client's heartbeat: %w", err)
	}
	for i := range d.ConsumerDataSet {
		g := &d.ConsumerDataSet[i]
		g.SubscriptionDataSet = trimSubscriptions(g.SubscriptionDataSet)
	}
	resend, err := r.Heartbeat(call, d)
	r.keepHeartbeat(call.Session, keptHeartbeat{hash: hash, data: d, bytes: heartbeatBytes(d)})
	return resend, err
}

func (r *Registry) keepHeartbeat(s brokerapi.Session, kept keptHeartbeat) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.clients[s]; c != nil {
		c.heartbeat = kept
		c.charge(0)
	}
}

func (r *Registry) keptHeartbeat(s brokerapi.Session, hash uint64) *body.HeartbeatData {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if c := r.clients[s]; c != nil && c.heartbeat.hash == hash {
		return c.heartbeat.data
	}
	return nil
}

// Heartbeat implements brokerapi.Sessions. It skips groups that are missing and cannot be created.
func (r *Registry) Heartbeat(call brokerapi.Call, d *body.HeartbeatData) (resend bool, err error) {
	groups := len(d.ConsumerDataSet) + len(d.ProducerDataSet)
	if d.ClientID == "" || len(d.ClientID) > MaxNameLen || groups > MaxGroups {
		return false, fmt.Errorf("invalid heartbeat of client id %.99q with %d groups: "+
			"want an id of 1 to %d bytes, at most %d groups", d.ClientID, groups, MaxNameLen, MaxGroups)
	}
	if err := brokerapi.CheckClientID(d.ClientID); err != nil {
		return false, err
	}
	if err := r.checkLimits(call.Session, call.Owner(), d); err != nil {
		return false, err
	}
	// A group that cannot be created now must not cost the client its other groups.
	accepted, busy, err := r.prepareGroups(&call, d)
	if err != nil || accepted == nil {
		return false, err
	}
	m := Member{
		Session: call.Session, ClientID: d.ClientID, Language: call.Language, Version: call.Version,
		LastSeenMs: r.deps.Clock.NowMs(), owner: call.Owner(), fingerprint: d.HeartbeatFingerprint,
		uncalled: call.Uncalled, listens: call.Listens,
	}
	resend = d.HeartbeatFingerprint == 0
	for i := range d.ConsumerDataSet {
		if accepted[i] {
			data := r.withModel(&d.ConsumerDataSet[i])
			m.broadcasts = data.MessageModel == body.Broadcasting
			resend = r.joinConsumer(m, data, d.WithoutSub) || resend
		} else {
			resend = resend || d.WithoutSub
		}
	}
	r.flush()
	if r.deps.Config().EnableRegisterProducer {
		for _, p := range d.ProducerDataSet {
			if p.GroupName != "" && len(p.GroupName) <= MaxNameLen {
				r.joinProducer(m, p.GroupName)
			}
		}
	}
	return resend, busy
}

// withModel gives a member that pops the model of its group's attribute, because gRPC clients state
// none.
func (r *Registry) withModel(d *body.ConsumerData) *body.ConsumerData {
	if d.ConsumeType != body.ConsumePop || !r.SetToBroadcast(d.GroupName) {
		return d
	}
	changed := *d
	changed.MessageModel = body.Broadcasting
	return &changed
}

// SetToBroadcast reports whether a group's attribute makes its gRPC consumers broadcast.
func (r *Registry) SetToBroadcast(group string) bool {
	config := r.deps.Meta.Group(group)
	return config != nil && schema.Broadcasts(config.Attributes)
}

// checkLimits refuses a heartbeat that would take its session or its owner beyond a limit. Its cost
// depends only on the size of the heartbeat, not on the number of groups already joined.
func (r *Registry) checkLimits(s brokerapi.Session, owner limits.Owner, d *body.HeartbeatData) error {
	r.mu.RLock()
	defer r.mu.RUnlock()
	c := cmp.Or(r.clients[s], &client{})
	groups := c.groupCount()
	size := c.bytes
	added := 0
	replaced := make(map[string]bool, len(d.ConsumerDataSet))
	for _, g := range d.ConsumerDataSet {
		oldSize, joined := c.consumers[g.GroupName]
		added += memberBytes(g.GroupName, d.ClientID)
		var previous *Member
		if joined {
			previous = r.consumers[g.GroupName].members[s]
			added -= memberBytes(g.GroupName, previous.ClientID)
		} else {
			groups++
		}
		if d.WithoutSub {
			continue
		}
		size += statedBytes(g.SubscriptionDataSet, previous)
		if !replaced[g.GroupName] {
			size -= oldSize
			replaced[g.GroupName] = true
		}
	}
	for _, p := range d.ProducerDataSet {
		added += memberBytes(p.GroupName, d.ClientID)
		if _, joined := c.producers[p.GroupName]; joined {
			added -= memberBytes(p.GroupName, r.producers[p.GroupName][s].ClientID)
		} else {
			groups++
		}
	}
	if groups > MaxGroups || size > MaxSubscriptionBytes {
		return code.New(code.InvalidParameter,
			"heartbeat refused: one connection may register at most %d groups and about %d bytes of subscriptions",
			MaxGroups, MaxSubscriptionBytes)
	}
	total, own := r.bytes.Held(owner)
	added += size - c.bytes
	limit := r.bytes.Memory.Limit(limits.NoCeiling)
	if added > 0 && !limits.Fits(limit, total, own, int64(added)) {
		r.deps.Refusals.Add(limits.Memberships, owner)
		return code.New(code.SystemBusy,
			"%s has used up its share of the broker's %d bytes for memberships and subscriptions", owner, limit)
	}
	return nil
}

// RefreshSubscriptions asks a consumer for its current subscriptions, without waiting for them.
// The Java client raises the subscription version at every rebalance, but skips the heartbeat that
// announces it if another is in flight. The next one follows only 30 s later.
// isWaiting says that the consumer gets no messages until then.
//
// Nobody has checked the rights to the topics in the answer. So it can only renew the subscriptions
// that the member has, each of which came with a heartbeat.
func (r *Registry) RefreshSubscriptions(s brokerapi.Session, group string, isWaiting bool) {
	r.mu.Lock()
	c := r.clients[s]
	g := r.consumers[group]
	if c == nil || c.refreshing || g == nil || g.members[s] == nil {
		r.mu.Unlock()
		return
	}
	c.refreshing = true
	m := *g.members[s]
	r.mu.Unlock()

	adopt := func(info *body.ConsumerRunningInfo) {
		r.mu.Lock()
		c.refreshing = false
		var checked map[string]*Subscription
		if r.consumers[g.name] == g && g.members[s] != nil {
			m = *g.members[s]
			checked = m.subscriptions
		}
		r.mu.Unlock()
		if info == nil {
			return // The next heartbeat brings the subscriptions.
		}
		isUnchecked := func(d body.SubscriptionData) bool { return checked[d.Topic] == nil }
		renewed := trimSubscriptions(slices.DeleteFunc(info.SubscriptionSet, isUnchecked))
		if len(renewed) == 0 {
			return
		}
		old := g.Settings()
		d := body.ConsumerData{
			GroupName: g.name, ConsumeType: old.ConsumeType, MessageModel: old.Model, ConsumeFromWhere: old.From,
			SubscriptionDataSet: renewed,
		}
		heartbeat := &body.HeartbeatData{ClientID: m.ClientID, ConsumerDataSet: []body.ConsumerData{d}}
		if r.checkLimits(s, m.owner, heartbeat) == nil {
			m.LastSeenMs = r.deps.Clock.NowMs()
			r.joinConsumer(m, &d, false)
			r.flush()
		}
	}
	r.askRunningInfo(g, new(m), isWaiting, adopt)
}

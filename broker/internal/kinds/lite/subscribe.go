package lite

import (
	"errors"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Limits on the clients of all groups. Beyond maxClients, a subscription gets
// LITE_SUBSCRIPTION_QUOTA_EXCEEDED.
const (
	maxClients     = 200_000
	maxClientIDLen = 512
)

// The values of an OffsetOption of the type POLICY.
const (
	policyLast = iota
	policyMin
	policyMax
)

// change is the plan for one request that changes subscriptions.
type change struct {
	*master
	call    *brokerapi.Call
	ops     []lmq.Op
	added   int         // subscriptions
	joined  int         // clients
	growth  lmq.Growth  // of the names that the table keeps
	clients []clientKey // those that add subscriptions
	begun   []clientKey // for endChanges
	// losers lists who may have to give up which lite topic.
	losers []loser
}

type loser struct {
	clientKey
	name string
}

// Subscribe changes the subscriptions of clients, and completes when that is confirmed. It changes
// nothing if it refuses one of the entries, of which it takes ownership.
func (s *Service) Subscribe(call brokerapi.Call, entries []body.LiteSubscriptionDTO, done func(error)) error {
	m, err := s.accepting()
	if err != nil {
		return err
	}
	c := &change{master: m, call: &call}
	if s.Store.Level() >= format.Level8 {
		c.growth.User = strings.Clone(call.User)
	}
	for i := range entries {
		if err := c.plan(&entries[i]); err != nil {
			m.endChanges(c.begun)
			return err
		}
	}
	m.propose(journal.WaiterFunc(func(err error) {
		if err == nil {
			c.announce()
		}
		m.endChanges(c.begun)
		done(err)
	}), c.ops...)
	return nil
}

func illegal(format string, args ...any) error {
	return code.New(code.IllegalOperation, format, args...)
}

// asIllegal gives a refusal the code that Java has for all of them.
func asIllegal(err error) error {
	if refusal, ok := errors.AsType[*code.Error](err); ok {
		return illegal("%s", refusal.Remark)
	}
	return err
}

// plan adds the operations of one entry.
func (c *change) plan(e *body.LiteSubscriptionDTO) error {
	switch {
	case e.ClientID == "" || e.Group == "" || e.Topic == "":
		return illegal("a subscription needs a clientId, a group and a topic")
	case len(e.ClientID) > maxClientIDLen:
		return illegal("clientId is longer than %d bytes", maxClientIDLen)
	}
	k := clientKey{lmq.GroupKey{Group: e.Group, Parent: e.Topic}, e.ClientID}
	op := lmq.Op{GroupKey: k.GroupKey, Client: k.id}
	c.begun = append(c.begun, k)
	unsettled := c.beginChange(k)
	registered := c.Table.Registered(k.GroupKey, k.id)
	switch e.Action {
	case "PARTIAL_ADD", "COMPLETE_ADD":
		c.clients = append(c.clients, k)
		if !registered {
			c.joined++
		}
		return c.planAddition(e, k, registered, unsettled)
	case "PARTIAL_REMOVE":
		op.Kind = lmq.Unsubscribe
		op.Items = itemsOf(e.LiteTopicSet)
		op.Rewind = meta.LiteGroupOf(c.Meta.Group(e.Group)).RewindLeft
	case "COMPLETE_REMOVE":
		op.Kind = lmq.Leave
	default:
		return illegal("the action is %.32q, but must be PARTIAL_ADD, PARTIAL_REMOVE, COMPLETE_ADD or COMPLETE_REMOVE",
			e.Action)
	}
	if c.Meta.Group(e.Group) != nil && c.Meta.Topic(e.Topic) != nil { // Otherwise there is nothing to remove.
		c.ops = append(c.ops, op)
	}
	return nil
}

func itemsOf(names []string) (items []lmq.Item) {
	for _, name := range names {
		if len(name) <= meta.MaxNameLen {
			items = append(items, lmq.Item{Name: name})
		}
	}
	return items
}

// admitAddition checks an entry that adds subscriptions, and returns how its group consumes.
func (c *change) admitAddition(e *body.LiteSubscriptionDTO) (meta.LiteGroup, error) {
	group, lite, err := c.group(e.Group, e.Topic)
	if err == nil {
		_, err = c.parent(e.Topic)
	}
	namesTopics := e.Action == "PARTIAL_ADD" || len(e.LiteTopicSet) > 0
	switch {
	case err != nil:
		return lite, asIllegal(err)
	case delivery.CheckEnabled(group) != nil: // Java has another code and remark here.
		return lite, illegal("Consumer group [%s] is not allowed to consume.", e.Group)
	case lite.Pattern != "" && namesTopics:
		return lite, illegal("subscribe lite operation is not supported for the wildcard group %s", e.Group)
	}
	for _, name := range e.LiteTopicSet {
		if err := meta.ValidateLiteTopic(e.Topic, name); err != nil {
			return lite, asIllegal(err)
		}
	}
	return lite, nil
}

// planAddition leaves out the subscriptions that a client resends, unless they are unsettled.
func (c *change) planAddition(e *body.LiteSubscriptionDTO, k clientKey, registered, unsettled bool) error {
	lite, err := c.admitAddition(e)
	if err != nil {
		return err
	}
	partial := e.Action == "PARTIAL_ADD"
	names := slices.Compact(slices.Sorted(slices.Values(e.LiteTopicSet)))
	add := lmq.Op{Kind: lmq.Subscribe, GroupKey: k.GroupKey, Client: k.id, User: c.growth.User}
	if lite.Exclusive && partial {
		add.Kind = lmq.SubscribeAlone
		add.Rewind = lite.RewindEvicted
	} else if lite.Exclusive { // An evicted client resends its whole set until it has learned of that.
		add.Kind = lmq.SubscribeIfFree
	}
	for _, name := range names {
		if c.planName(k, name, add.Kind) || partial || unsettled {
			add.Items = append(add.Items, lmq.Item{Name: name})
		}
	}
	if err := c.checkLimits(partial); err != nil {
		return err
	}
	if !c.Table.FitsSubscriptions(&c.growth, k.GroupKey, k.id, names) {
		return code.New(code.LiteSubscriptionQuotaExceeded,
			"the lite topics of %s have used up their share of the broker's memory", k.Parent)
	}
	if len(add.Items) > 0 || !registered || unsettled {
		c.ops = append(c.ops, add)
	}
	if partial {
		return c.planSeek(k.GroupKey, names, e.OffsetOption)
	}
	before, _ := c.Table.Subscriptions(k.GroupKey, k.id)
	stale := slices.DeleteFunc(before, func(name string) bool {
		_, kept := slices.BinarySearch(names, name)
		return kept
	})
	slices.Sort(stale)
	if len(stale) > 0 {
		c.ops = append(c.ops, lmq.Op{Kind: lmq.Unsubscribe, GroupKey: k.GroupKey, Client: k.id, Items: itemsOf(stale)})
	}
	return nil
}

// planName notes who loses by a subscription, and reports whether the client would gain it.
func (c *change) planName(k clientKey, name string, kind lmq.OpKind) (gained bool) {
	has := false
	rivals := 0
	for _, s := range c.Table.Subscribers(k.Parent, name) {
		if s.Group == k.Group && s.Client == k.id {
			has = true
		} else if s.Group == k.Group && kind != lmq.Subscribe {
			rivals++
			if kind == lmq.SubscribeAlone {
				c.losers = append(c.losers, loser{clientKey{k.GroupKey, s.Client}, name})
			}
		}
	}
	if has {
		return false
	}
	if kind == lmq.SubscribeIfFree && rivals > 0 {
		c.losers = append(c.losers, loser{k, name})
		return false
	}
	c.added += 1 - min(rivals, 1)
	return true
}

// checkLimits refuses subscriptions beyond the limits. As in Java, the configured one does not apply
// to a client that resends its set.
func (c *change) checkLimits(configured bool) error {
	counts := c.Table.Counts()
	limit := int64(c.Table.Limit())
	if configured {
		limit = min(limit, c.Config().MaxLiteSubscriptionCount)
	}
	switch {
	case c.added > 0 && int64(counts.Subscriptions+c.added) > limit:
		return code.New(code.LiteSubscriptionQuotaExceeded,
			"lite subscription quota exceeded %d: see maxLiteSubscriptionCount", limit)
	case c.joined > 0 && counts.Clients+c.joined > maxClients:
		return code.New(code.LiteSubscriptionQuotaExceeded,
			"the broker has reached its limit of %d lite topic consumers", maxClients)
	}
	return nil
}

// planSeek applies an offset option, which may be nil.
func (c *change) planSeek(k lmq.GroupKey, names []string, option *body.OffsetOption) (err error) {
	keepsOffset := option != nil && option.Type == "POLICY" && option.Value == policyLast
	if option == nil || keepsOffset {
		return nil
	}
	seek := lmq.Op{Kind: lmq.Seek, GroupKey: k}
	for _, name := range names {
		p := c.Table.Progress(k, name)
		item := lmq.Item{Name: name, Created: p.Created}
		switch value := option.Value; {
		case value < 0:
			return illegal("the value of the offset option is %d, but must not be negative", value)
		case option.Type == "POLICY" && value == policyMin:
		case option.Type == "POLICY" && value == policyMax:
			item.Offset = p.End
		case option.Type == "OFFSET":
			item.Offset = value
		case option.Type == "TAIL_N":
			item.Offset = max(p.End-value, 0)
		case option.Type != "TIMESTAMP":
			return illegal("the offset option %.32q with the value %d is unknown", option.Type, value)
		case !c.call.MayBlock:
			return brokerapi.ErrWouldBlock
		default:
			item.Offset, err = c.Offsets.SearchOffset(rocketmq.LiteQueue(k.Parent, name), 0, value, false)
			if err != nil {
				return err
			}
		}
		if 0 < item.Offset && item.Offset < p.End { // The group is not owed what has expired already.
			if !c.call.MayBlock {
				return brokerapi.ErrWouldBlock
			}
			item.Offset = max(item.Offset, c.progressIn(k, name).Min)
		}
		// A seek to the group's own offset would only give a failing message its attempts anew, unless it ends a lease.
		isIdle := item.Offset == p.Offset && !c.Table.IsLeased(k, name)
		if p.End > 0 && !isIdle {
			seek.Items = append(seek.Items, item)
		}
	}
	if len(seek.Items) > 0 {
		c.ops = append(c.ops, seek)
	}
	return nil
}

// announce tells the clients of a confirmed change what concerns them.
func (c *change) announce() {
	for _, k := range c.clients {
		c.heardFrom(k, c.call.Session)
		if len(c.ops) > 0 {
			c.wakeAll(k)
		}
	}
	for _, l := range c.losers {
		session := c.sessionOf(l.clientKey)
		subscriber := lmq.Subscriber{Group: l.Group, Client: l.id}
		if session == nil || slices.Contains(c.Table.Subscribers(l.Parent, l.name), subscriber) {
			continue
		}
		// A client that misses this hears it again when it resends its set.
		_ = session.Notify(brokerapi.Event{
			Code:   code.NotifyUnsubscribeLite,
			Header: &header.NotifyUnsubscribeLiteRequest{LiteTopic: l.name, ConsumerGroup: l.Group, ClientID: l.id},
		})
	}
}

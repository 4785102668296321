package gather

import (
	"maps"
	"slices"

	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Consumers adds the members of a consumer group on the other replicas to own. Nil means that there is none.
func (g *Group) Consumers(group string, own *body.ConsumerConnection) (*body.ConsumerConnection, Missing) {
	parts, missing := g.askConsumers(group)
	for _, p := range parts {
		if own == nil {
			own = p.value
			continue
		}
		own.ConnectionSet = union(own.ConnectionSet, p.value.ConnectionSet, connectionID)
		own.SubscriptionTable = newest(own.SubscriptionTable, p.value.SubscriptionTable)
	}
	return own, missing
}

// newest returns the later subscription of each topic, as a single broker would keep it. A replica that a consumer
// has left at a change of master may still have an earlier one.
func newest(own, other map[string]body.SubscriptionData) map[string]body.SubscriptionData {
	table := map[string]body.SubscriptionData{}
	maps.Copy(table, own)
	for topic, s := range other {
		if kept, ok := table[topic]; !ok || s.SubVersion > kept.SubVersion {
			table[topic] = s
		}
	}
	return table
}

// Host returns the address of the replica with most connections of a consumer, or of all members of its group if id is
// empty. It returns "" if no replica has more than here, which is the number on this one.
func (g *Group) Host(group, id string, here int) (addr string) {
	parts, _ := g.askConsumers(group)
	isOther := func(c body.Connection) bool { return id != "" && c.ClientID != id }
	for _, p := range parts {
		if n := len(slices.DeleteFunc(p.value.ConnectionSet, isOther)); n > here {
			addr = p.addr
			here = n
		}
	}
	return addr
}

func (g *Group) askConsumers(group string) ([]part[body.ConsumerConnection], Missing) {
	h := &header.GetConsumerConnectionListRequest{ConsumerGroup: group}
	return ask[body.ConsumerConnection](g, code.GetConsumerConnectionList, h)
}

// Producers adds the members of a producer group on the other replicas to own.
func (g *Group) Producers(group string, own []body.Connection) ([]body.Connection, Missing) {
	h := &header.GetProducerConnectionListRequest{ProducerGroup: group}
	parts, missing := ask[body.ProducerConnection](g, code.GetProducerConnectionList, h)
	for _, p := range parts {
		own = union(own, p.value.ConnectionSet, connectionID)
	}
	return own, missing
}

// AllProducers returns the producers of this replica and of the others, by group.
func (g *Group) AllProducers(own *session.Registry) (map[string][]body.ProducerInfo, Missing) {
	table := map[string][]body.ProducerInfo{}
	for _, group := range own.ProducerGroups() {
		for _, m := range own.Producers(group) {
			table[group] = append(table[group], body.ProducerInfo{
				ClientID: m.ClientID, RemoteIP: "/" + m.Session.RemoteAddr(), LastUpdateTimestamp: m.LastSeenMs,
				Language: m.Language.String(), Version: int32(m.Version),
			})
		}
	}
	parts, missing := ask[body.ProducerTableInfo](g, code.GetAllProducerInfo, nil)
	for _, p := range parts {
		for group, list := range p.value.Data {
			table[group] = union(table[group], list, func(p body.ProducerInfo) string { return p.ClientID })
		}
	}
	return table, missing
}

func connectionID(c body.Connection) string { return c.ClientID }

// union joins the clients of two replicas. A client has another port on each, so only its id identifies it. Several
// clients can share an id, which then appears as often as in the list that has it more often.
func union[T any](first, second []T, id func(T) string) []T {
	unmatched := map[string]int{}
	for _, c := range first {
		unmatched[id(c)]++
	}
	for _, c := range second {
		unmatched[id(c)]--
		if unmatched[id(c)] < 0 {
			first = append(first, c)
		}
	}
	return first
}

package workload

import (
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
)

// This file compares the broker's account of missed messages with what the consumers have seen.

// Miss is an entry of the account.
type Miss struct {
	adminext.Miss
	// Stored is the first offset that its queue still had when the account was read.
	Stored int64
}

// readAccount copies the account into the history. It keeps the earlier copy if a request fails.
func (w *Workload) readAccount() {
	addr := w.cfg.Target()
	list, err := w.cfg.Client.Missed(w.running, addr, adminext.MissQuery{})
	misses := make([]Miss, len(list))
	for i := 0; err == nil && i < len(list); i++ {
		misses[i].Miss = list[i]
		if list[i].Reason == adminext.Retention {
			misses[i].Stored, err = w.cfg.Client.MinOffset(w.running, w.queue(addr, list[i].Topic, list[i].QueueID))
		}
	}
	if err == nil {
		w.Inspect(func(h *History) { h.Account = misses })
	}
}

func (m *Miss) holds(c Consumer, p Place) bool {
	return m.Group == string(c) && m.Topic == p.Topic && m.QueueID == p.Queue && m.Begin <= p.Offset && p.Offset < m.End
}

// places returns where the copies of a message are known to lie in its topic.
func (m *Message) places(l *FlowLog) (list []Place) {
	for _, s := range m.Sends {
		if s.Succeeded() && !l.Kind.Held() && l.Kind != Lite {
			list = append(list, Place{l.Topic, m.Queue(), s.Offset})
		}
	}
	for _, d := range m.Deliveries {
		if !d.Retry {
			list = append(list, d.Place)
		}
	}
	return list
}

// reported reports whether the account explains why a consumer is not done with a message. Each entry
// explains only as many messages as it counts.
func (c *checker) reported(l *FlowLog, m *Message, consumer Consumer) bool {
	places := m.places(l)
	received := len(m.deliveriesTo(consumer)) > 0
	for i := range c.account {
		miss := &c.account[i]
		source, original := receipt.SplitTopic(miss.Group, miss.Topic)
		inPopRetries := source != receipt.Original && original == l.Topic
		var explains bool
		switch {
		case miss.Group != string(consumer) || miss.Count == 0:
		case miss.Topic == message.RetryPrefix+miss.Group || inPopRetries:
			explains = received // The offset of its retry is unknown.
		case l.Kind == Lite: // The account has one number for all lite topics of a parent.
			explains = miss.Topic == l.Topic
		case len(places) == 0: // It was held, and no consumer has seen where it went.
			explains = miss.Topic == l.Topic && miss.QueueID == m.Queue()
		default:
			explains = slices.ContainsFunc(places, func(p Place) bool { return miss.holds(consumer, p) })
		}
		if explains {
			miss.Count--
			return true
		}
	}
	return false
}

// checkAccount requires that no message counts as missed which its consumer has consumed. The broker
// learns of that from a commit, so it may count a message that has expired since.
func (c *checker) checkAccount(m *Message, account []Miss) {
	for i := range m.Deliveries {
		d := &m.Deliveries[i]
		wrong := func(miss Miss) bool { return miss.holds(d.Consumer, d.Place) && d.Offset >= miss.Stored }
		if d.Consumed && c.broken(AccountIsTrue, slices.ContainsFunc(account, wrong)) {
			c.add(shownBy(AccountIsTrue, m, d), "the message was consumed, but counts as missed by %s", d.Consumer)
		}
	}
}

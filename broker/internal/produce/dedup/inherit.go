package dedup

import (
	"encoding/hex"
	"maps"
	"net/netip"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// The queue of a static topic takes its part of the window along when it moves. The master of its new
// group fetches that part in each term, so it is kept in memory only.

// pageSize is the number of keys in a full page.
const pageSize = 8192

type inherited struct {
	Original
	deadlineMs int64 // In the window's steady time.
}

// Export returns keys of a queue, and those of its topic whose queue is unknown.
func (s *Service) Export(q adminext.DedupQuery) *adminext.DedupPage {
	w := s.deps.Window
	page := new(adminext.DedupPage)
	prefix := keyOf([]byte(q.Topic), nil)
	unknown := Original{QueueID: q.QueueID, QueueOffset: -1}
	wallMs := s.deps.Clock.NowMs()
	unknown.StoreHost = s.deps.Journal.StoreHost()
	w.mu.Lock()
	defer w.mu.Unlock()
	list := w.entries.topics[topicHash(prefix[:])]
	nowMs := w.nowLocked(wallMs)
	if list == nil {
		return page
	}
	for slot := list.oldest; slot != 0 && page.Next == 0; slot = w.entries.nodes[slot].newer {
		n := &w.entries.nodes[slot]
		o := &unknown
		if n.offset() < q.From || n.deadlineMs <= nowMs {
			continue
		}
		if n.answer.known() {
			o = n.answer.original(n.offset())
		}
		if k := n.key(); len(page.Keys) == pageSize {
			page.Next = n.offset()
		} else if o.QueueID == q.QueueID {
			page.Keys = append(page.Keys, adminext.DedupKey{
				Hash: hex.EncodeToString(k[:]), LeftMs: n.deadlineMs - nowMs, Phy: n.offset(),
				QueueOffset: o.QueueOffset, StoreHost: o.StoreHost.String(),
			})
		}
	}
	return page
}

// Inherit adds the keys of another group until the term ends. Their answers have no recall handle,
// since a timer stays with that group.
func (s *Service) Inherit(keys []adminext.DedupKey) {
	nowMs := s.deps.Window.now(s.deps.Clock.NowMs())
	s.appending.Lock()
	defer s.appending.Unlock()
	maps.DeleteFunc(s.inherited, func(_ key, old inherited) bool { return old.deadlineMs <= nowMs })
	for _, k := range keys {
		hash, _ := hex.DecodeString(k.Hash)
		host, err := netip.ParseAddrPort(k.StoreHost)
		if len(hash) == len(key{}) && err == nil && len(s.inherited) < capacity {
			o := Original{Phy: k.Phy, QueueOffset: k.QueueOffset, StoreHost: host}
			s.inherited[key(hash)] = inherited{o, nowMs + k.LeftMs}
		}
	}
}

// ForgetTopic drops the inherited keys of a deleted topic.
func (s *Service) ForgetTopic(name string) {
	prefix := keyOf([]byte(name), nil)
	s.appending.Lock()
	defer s.appending.Unlock()
	maps.DeleteFunc(s.inherited, func(k key, _ inherited) bool { return topicHash(k[:]) == topicHash(prefix[:]) })
}

// inheritedOriginal returns another group's answer to a send, or nil. The caller holds s.appending.
func (s *Service) inheritedOriginal(k key, queueID int32, wallMs int64) *Original {
	old, ok := s.inherited[k]
	if !ok || old.deadlineMs <= s.deps.Window.now(wallMs) {
		return nil
	}
	o := old.Original
	o.QueueID = queueID
	return &o
}

package queue

import (
	"maps"
	"slices"
	"weak"
)

// A name must have one counter, Queue.Next, even across a deletion of its topic. A sender may have found a
// queue before the deletion and append after it, and the record is dispatched later still. But test suites
// delete topics by the hundred thousand, so a deleted topic cannot stay in memory.
//
// The set therefore keeps a deleted topic until all that was appended through it has been dispatched. From
// then on it refers to the topic weakly, so the topic lives only while somebody holds one of its queues.

// unseen is the value in Set.deleted of a topic that ForgetDeleted has not seen yet. Otherwise the value
// is the end of the log at that time.
const unseen = -1

// ForgetDeleted frees the memory of deleted topics. It takes the log's dispatched offset and its end.
func (s *Set) ForgetDeleted(dispatched, end int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.forgotten, func(_ string, p weak.Pointer[Topic]) bool { return p.Value() == nil })
	for t, seenAt := range s.deleted {
		if seenAt == unseen {
			s.deleted[t] = end
		} else if dispatched >= min(seenAt, end) {
			delete(s.deleted, t)
			delete(s.topics, t.Name)
			s.forgotten[t.Name] = weak.Make(t)
		}
	}
}

// knownLocked returns a topic even if it is deleted, or nil if nobody holds it any more.
func (s *Set) knownLocked(name string) *Topic {
	if t := s.topics[name]; t != nil {
		return t
	}
	return s.forgotten[name].Value()
}

func (s *Set) allKnownLocked() []*Topic {
	all := slices.Collect(maps.Values(s.topics))
	for _, p := range s.forgotten {
		if t := p.Value(); t != nil {
			all = append(all, t)
		}
	}
	return all
}

package reconcile

import (
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
)

// This file decides whether two broker groups belong to one cluster. It does no I/O.

const (
	// newStoreAge is the age from which every entry with a time counts as a group's own history.
	newStoreAge = time.Hour
	// firstSendsAge is how long the creation of a topic does not count as history in a group that
	// has done nothing else. A send can reach a new group before that has met the others.
	firstSendsAge = time.Minute
	// sinceUnknown is the value of a placement (see isPlacement) for a topic that the group had
	// before format level 4.
	sinceUnknown = "0"
)

// relation is the result of comparing this group's history with another group's.
type relation int

const (
	related    relation = iota // They have a history in common.
	thisJoins                  // This group has no history of its own, so it joins the other's cluster.
	otherJoins                 // Only this group has a history of its own, so the other one will join.
	foreign                    // Each has a history of its own.
)

// version identifies one write. Two tables have the same version only if the entry was copied
// between them.
type version struct {
	definition.ID
	definition.Stamp
	part string
}

// content is an entry without its writer and time, so that equal changes on two groups match.
type content struct {
	definition.ID
	entry    definition.Entry
	password string
}

// history holds all entries of one broker group.
type history struct {
	group string
	nowMs int64 // By that group's clock.
	names []definition.News

	versions map[version]bool
	contents map[content]bool
	// deleted has the heads of the topics and consumer groups that were ever deleted.
	deleted map[definition.ID]definition.Entry
}

func newHistory(group string, nowMs int64, names []definition.News) *history {
	h := &history{
		group: group, nowMs: nowMs, names: names,
		versions: map[version]bool{}, contents: map[content]bool{}, deleted: map[definition.ID]definition.Entry{},
	}
	for _, n := range names {
		for _, e := range n.Entries {
			h.contents[contentOf(n, e)] = true
			if e.Decided() {
				h.versions[version{n.ID, e.Stamp, e.Part}] = true
			}
			if wasDeleted(n, e) {
				h.deleted[n.ID] = e
			}
		}
	}
	return h
}

// isPlacement reports whether an entry says that a broker group has a topic, or had it.
func isPlacement(n definition.News, e definition.Entry) bool {
	return n.Kind == definition.Topic && e.Part != definition.Head
}

// wasDeleted reports whether an entry is the head of a topic or consumer group that was ever deleted.
func wasDeleted(n definition.News, e definition.Entry) bool {
	hasData := n.Kind == definition.Topic || n.Kind == definition.Group
	return hasData && e.Part == definition.Head && e.Generation > 1
}

func contentOf(n definition.News, e definition.Entry) content {
	if isPlacement(n, e) {
		return content{ID: n.ID, entry: definition.Entry{Of: e.Of, Generation: e.Generation % 2}}
	}
	e.Stamp = definition.Stamp{}
	e.PurgedMs = 0
	return content{n.ID, e, n.Password}
}

// relate compares the history of this group with that of another. The other group reaches the
// matching result: otherJoins for thisJoins, and else the same. Only if neither has a history of
// its own do both get thisJoins, and each adopts the other's entries.
func relate(own, other *history) relation {
	for v := range own.versions {
		if other.versions[v] {
			return related
		}
	}
	switch {
	case own.hasOnlyNewTopics() && other.hasOnlyNewTopics(), !own.hasOwnHistory(other):
		return thisJoins
	case !other.hasOwnHistory(own):
		return otherJoins
	}
	return foreign
}

// has reports whether any entry matches, apart from members and ids.
func (h *history) has(matches func(definition.News, definition.Entry) bool) bool {
	for _, n := range h.names {
		for _, e := range n.Entries {
			if n.Kind != definition.Member && matches(n, e) {
				return true
			}
		}
	}
	return false
}

func (h *history) isOlder(e definition.Entry, age time.Duration) bool {
	return h.nowMs-e.Ms > age.Milliseconds()
}

// hasOnlyNewTopics reports whether the history consists only of topics created within
// firstSendsAge, and of defaults.
func (h *history) hasOnlyNewTopics() bool {
	return len(h.deleted) == 0 && !h.has(func(n definition.News, e definition.Entry) bool {
		isNewTopic := isPlacement(n, e) && !h.isOlder(e, firstSendsAge)
		return e.Decided() && !isNewTopic
	})
}

// hasOwnHistory reports whether h has a history of its own, compared with other.
//
// Every entry with a time counts, and so does a deletion that a default has replaced and that other
// lacks. An entry that is younger than newStoreAge does not count if it is a topic from before
// format level 4, one of the first topics of a new group, or a change that other has too.
func (h *history) hasOwnHistory(other *history) bool {
	hasOnlyNewTopics := h.hasOnlyNewTopics()
	return h.has(func(n definition.News, e definition.Entry) bool {
		mayPrecedeJoining := e.Value == sinceUnknown || hasOnlyNewTopics
		switch {
		case !e.Decided(): // A default is no change, but it may have replaced a deletion.
			theirs := other.deleted[n.ID]
			isLaterDeletion := e.Purged > theirs.Purged || e.Generation > theirs.Generation|1
			return wasDeleted(n, e) && isLaterDeletion
		case h.isOlder(e, newStoreAge):
			return true
		case isPlacement(n, e) && e.Part != h.group && len(other.deleted) > 0:
			// The topic is on a third group. A group that joins can exempt only its own data from
			// the other's deletions.
			return true
		case isPlacement(n, e) && mayPrecedeJoining:
			return false
		}
		return !other.contents[contentOf(n, e)]
	})
}

package reconcile

import (
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
)

// This file decides whether two broker groups belong to one cluster. It does no I/O.

const (
	// youth is how long a store counts as new. After that, all that it has is its own history.
	youth = time.Hour
	// founding is how long a new group may create topics before it meets others, as the first sends do.
	founding = time.Minute
	// inherited is the value of a group's part of a topic that it had before it kept entries.
	inherited = "0"
)

// relation says how this group stands to another one.
type relation int

const (
	related relation = iota // They have a history in common.
	joins                   // This group has no history of its own, so it joins the other's cluster.
	awaits                  // Only this group has a history of its own, so the other one will join.
	foreign                 // Each has a history of its own.
)

// version identifies one write. Two tables have the same one only if it has travelled between them.
type version struct {
	definition.ID
	definition.Stamp
	part string
}

// content is what a write says, without where and when it was made.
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
	ended    map[definition.ID]definition.Entry // The heads of the names that were ever deleted.
}

func newHistory(group string, nowMs int64, names []definition.News) *history {
	h := &history{
		group: group, nowMs: nowMs, names: names,
		versions: map[version]bool{}, contents: map[content]bool{}, ended: map[definition.ID]definition.Entry{},
	}
	for _, n := range names {
		for _, e := range n.Entries {
			h.contents[contentOf(n, e)] = true
			if e.Decided() {
				h.versions[version{n.ID, e.Stamp, e.Part}] = true
			}
			if wasDeleted(n, e) {
				h.ended[n.ID] = e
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
	return (n.Kind == definition.Topic || n.Kind == definition.Group) && e.Part == definition.Head && e.Generation > 1
}

func contentOf(n definition.News, e definition.Entry) content {
	if isPlacement(n, e) {
		return content{ID: n.ID, entry: definition.Entry{Of: e.Of, Generation: e.Generation % 2}}
	}
	e.Stamp = definition.Stamp{}
	e.PurgedMs = 0
	return content{n.ID, e, n.Password}
}

// relate compares the history of this group with that of another. With the two swapped, joins becomes awaits
// unless neither has a history of its own, and the other results stay.
func relate(own, other *history) relation {
	for v := range own.versions {
		if other.versions[v] {
			return related
		}
	}
	switch {
	case own.isFounding() && other.isFounding(), !own.standsAgainst(other):
		return joins
	case !other.standsAgainst(own):
		return awaits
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

// isFounding reports whether nothing has happened but that topics were just created.
func (h *history) isFounding() bool {
	return len(h.ended) == 0 && !h.has(func(n definition.News, e definition.Entry) bool {
		return e.Decided() && (!isPlacement(n, e) || h.isOlder(e, founding))
	})
}

// standsAgainst reports whether this history has something of its own beside another one.
func (h *history) standsAgainst(other *history) bool {
	isFounding := h.isFounding()
	return h.has(func(n definition.News, e definition.Entry) bool {
		switch {
		case !e.Decided(): // A default is no change, but it may have replaced a deletion.
			theirs := other.ended[n.ID]
			return wasDeleted(n, e) && (e.Purged > theirs.Purged || e.Generation > theirs.Generation|1)
		case h.isOlder(e, youth):
			return true
		case isPlacement(n, e) && e.Part != h.group && len(other.ended) > 0:
			return true // A group that joins can spare only its own data.
		case isPlacement(n, e) && (e.Value == inherited || isFounding):
			return false
		}
		return !other.contents[contentOf(n, e)]
	})
}

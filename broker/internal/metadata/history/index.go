package history

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/store/state"
)

const (
	// MaxBytes bounds the entries of a broker group.
	MaxBytes = 8 << 20
	// minEntryBytes is the least that an entry counts as, which bounds their number at 16,384.
	minEntryBytes = 512
)

// index knows the entries that are in the log, whether or not they are applied yet.
//
// The oldest entry of the caller who holds the most bytes gives way first, so nobody loses an entry to
// a caller who holds more.
type index struct {
	limit, bytes int
	next         uint64
	shares       map[string]share // By caller.
}

// share holds the entries of one caller, oldest first. It is never empty.
type share struct {
	entries []indexed
	bytes   int
}

type indexed struct {
	id    string
	bytes int
	sum   [sha256.Size]byte // It is that of the text.
}

// newIndex takes the rows of state.Tables.History.
func newIndex(rows []state.Change, limit int) *index {
	x := &index{limit: limit, shares: map[string]share{}}
	x.apply(rows)
	return x
}

// plan returns the changes that remove the entries which give way to a new one, and then store that.
func (x *index) plan(caller, text string) (changes []state.Change) {
	shares := x.shares
	excess := x.bytes + weight(text) - x.limit
	if excess > 0 {
		shares = maps.Clone(shares)
	}
	for excess > 0 && len(shares) > 0 {
		loser := largest(shares, caller, weight(text))
		oldest := dropOldest(shares, loser)
		changes = append(changes, state.HistoryPut(oldest.id, loser, ""))
		excess -= oldest.bytes
	}
	return append(changes, x.put(caller, text))
}

// put returns the change that stores a new entry.
func (x *index) put(caller, text string) state.Change {
	return state.HistoryPut(fmt.Sprintf("%016x", x.next), caller, text)
}

// has reports whether a caller has an entry with this text.
func (x *index) has(caller, text string) bool {
	sum := sha256.Sum256([]byte(text))
	return slices.ContainsFunc(x.shares[caller].entries, func(e indexed) bool { return e.sum == sum })
}

// remove drops an entry, unless it has given way already.
func (x *index) remove(caller, id string) {
	s := x.shares[caller]
	i := slices.IndexFunc(s.entries, func(e indexed) bool { return e.id == id })
	if i < 0 {
		return
	}
	size := s.entries[i].bytes
	x.bytes -= size
	x.shares[caller] = share{slices.Delete(s.entries, i, i+1), s.bytes - size}
	if len(s.entries) == 1 {
		delete(x.shares, caller)
	}
}

// apply takes note of changes that are in the log.
func (x *index) apply(changes []state.Change) {
	for _, c := range changes {
		if c.Data == "" {
			x.remove(c.Group, c.Topic)
			continue
		}
		s := x.shares[c.Group]
		size := weight(c.Data)
		entry := indexed{c.Topic, size, sha256.Sum256([]byte(c.Data))}
		x.shares[c.Group] = share{append(s.entries, entry), s.bytes + size}
		number, _ := strconv.ParseUint(c.Topic, 16, 64) // Only put makes ids.
		x.bytes += size
		x.next = max(x.next, number+1)
	}
}

func weight(text string) int { return max(len(text), minEntryBytes) }

func dropOldest(shares map[string]share, caller string) indexed {
	s := shares[caller]
	shares[caller] = share{s.entries[1:], s.bytes - s.entries[0].bytes}
	if len(s.entries) == 1 {
		delete(shares, caller)
	}
	return s.entries[0]
}

// largest returns the caller who holds the most bytes once the writer has added its own. Among equals
// it is the one with the oldest entry.
func largest(shares map[string]share, writer string, added int) (found string) {
	most := 0
	oldest := ""
	for caller, s := range shares {
		if caller == writer {
			s.bytes += added
		}
		winsTie := s.bytes == most && s.entries[0].id < oldest
		if s.bytes > most || winsTie {
			found = caller
			most = s.bytes
			oldest = s.entries[0].id
		}
	}
	return found
}

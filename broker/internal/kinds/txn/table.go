package txn

import (
	"cmp"
	"math"
	"slices"
	"sync"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

const noImmunity = -1

// claim is a decision that the master has appended and that is not applied yet.
type claim uint8

const (
	unclaimed claim = iota
	// committing is the producer's own commit. It concerns one half message.
	committing
	// committingSend is the commit in the answer to a check, which cannot tell the attempts of a send apart.
	committingSend
	ending
)

func (c claim) commits() bool { return c == committing || c == committingSend }

// transaction is a half message that is neither committed nor rolled back.
type transaction struct {
	id, queueOffset   int64 // the original half message, as the producer knows it
	at, atQueueOffset int64 // the newest copy
	topic, group, key string
	fingerprint       fingerprint
	sinceMs           int64 // the store time of the original, or of the resume
	immunityMs        int64
	checks            int64
	discarded         bool
	// alreadyCommitted marks a message of which another attempt was committed.
	alreadyCommitted bool
	// aside marks such an attempt that only its producer's own decision can still end (see aside.go).
	// Invariant: it implies discarded and alreadyCommitted.
	aside bool
	// orphaned marks a message whose topic was deleted after it was sent.
	orphaned bool

	// These fields belong to the process. seenMs is the monotonic time at which it learned of the
	// transaction, and priorMs the age that the wall clock gave it then, if it came from a checkpoint.
	seenMs, priorMs int64
	size            int64  // of the newest copy, or 0 if that has not been measured
	owner           string // the key of its limits.Owner, or "" if it has not been measured
	place           place

	// These fields belong to the master's term, and are not derived from the log.
	claim     claim
	delegated bool // the replicas were asked for a check, and no producer has answered yet
	// answeredMs is its age when a producer last answered a check with "unknown", or 0.
	answeredMs int64
}

// Table holds the unfinished transactions. It implements projection.State and projection.Pinner,
// and is safe for concurrent use.
type Table struct {
	mu     sync.Mutex
	byID   map[int64]*transaction
	byCopy map[int64]*transaction // by the log offset of the newest copy, if there is one
	// open holds the transactions that pin the log, by atQueueOffset.
	// Invariant: byID[x.id] == x and !x.discarded for each x in open.
	open map[int64]*transaction
	// attempts lists the attempts of each send.
	// Invariant: the lists partition the transactions that are not aside, and at most one x in each has
	// x.claim == committingSend.
	attempts map[fingerprint][]*transaction
	recent   commits
	asked    map[int64]struct{} // the ids in opAsk records since the last takeAsked
	orphans  int                // Invariant: orphans == the number of orphaned transactions.
	bytes    int64              // Invariant: bytes == the sum of the sizes of those not discarded.
	excess   int64              // Invariant: excess == the sum of transaction.excess over byID.
	byOwner  map[string]holding // Invariant: it holds their count and size, by owner.
	aside    int                // Invariant: aside == the number of transactions that are aside.
	// hasReadAside is set by a checkpoint with a transaction that is aside, which proves format level 8.
	hasReadAside bool

	// These fields are nil until the service starts.
	clocks clocks
	level  func() format.Level
	ages   *ageIndex // Invariant: it has the transactions of byID that are not aside.
}

// holding describes a set of transactions.
type holding struct {
	count  int64
	bytes  int64 // It is their size in the log.
	excess int64 // It is the sum of transaction.excess.
}

// plus returns the holding with a transaction, or with a sign of -1 without it.
func (h holding) plus(x *transaction, sign int64) holding {
	return holding{h.count + sign, h.bytes + sign*x.size, h.excess + sign*x.excess()}
}

// units returns the memory in units of a transaction with short names.
func (h holding) units() int64 { return h.count + limits.TransactionKind.Units(h.excess) }

// excess returns what the names of a transaction are charged beside limits.TransactionKind.
func (x *transaction) excess() int64 {
	const usualBytes = 192
	return limits.Excess(len(x.topic)+len(x.group)+len(x.key), usualBytes)
}

// clocks returns the wall time by which data may be judged old, and a monotonic time, in milliseconds.
type clocks func() (wallMs, monotonicMs int64)

// NewTable returns an empty table.
func NewTable() *Table {
	t := &Table{}
	t.resetLocked()
	return t
}

func (t *Table) resetLocked() {
	t.byID = map[int64]*transaction{}
	t.byCopy = map[int64]*transaction{}
	t.open = map[int64]*transaction{}
	t.attempts = map[fingerprint][]*transaction{}
	t.asked = map[int64]struct{}{}
	t.byOwner = map[string]holding{}
	t.recent = commits{}
	t.orphans = 0
	t.aside = 0
	t.bytes = 0
	t.excess = 0
	if t.ages != nil {
		t.ages.clear()
	}
}

// start makes the table measure ages.
func (t *Table) start(c clocks, level func() format.Level, ages *ageIndex) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clocks = c
	t.level = level
	t.ages = ages
	t.inheritLocked()
}

// inheritLocked gives an age to transactions that this process has not seen begin. Only wall time
// outlasts a process, and a store time that is ahead of it counts as now.
func (t *Table) inheritLocked() {
	if t.clocks == nil {
		return
	}
	wallMs, monotonicMs := t.clocks()
	t.ages.clear()
	for _, x := range t.byID {
		x.seenMs = monotonicMs
		x.priorMs = max(wallMs-x.sinceMs, 0)
		t.ages.add(x)
	}
}

// Level implements projection.State.
func (*Table) Level() format.Level { return format.Level2 }

// IgnoresPlain implements projection.Selective.
func (*Table) IgnoresPlain() bool { return true }

// Apply implements projection.State.
func (t *Table) Apply(at int64, v *message.View) (changed bool, _ error) {
	switch string(v.Topic()) {
	case rocketmq.HalfTopic:
		t.applyHalf(at, v, false)
	case rocketmq.CheckMaxTopic:
		t.applyHalf(at, v, true)
	case rocketmq.OpTopic:
		t.applyOp(v)
	case state.Topic:
		return t.applyDeletions(v)
	default:
		return v.SysFlag()&message.FlagTransactionMask == message.FlagCommit && t.applyCommit(v), nil
	}
	return true, nil
}

func (t *Table) applyHalf(at int64, v *message.View, discarded bool) {
	x := parse(at, v)
	if id, moved := movedID(v); moved {
		x.id = id
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.clocks != nil {
		_, x.seenMs = t.clocks()
	}
	if old := t.byID[x.id]; old != nil {
		t.removeLocked(old)
		if old.discarded && !discarded { // An operator has resumed it, so its age begins again.
			old.sinceMs = x.sinceMs
			old.immunityMs = noImmunity
			old.seenMs = x.seenMs
			old.priorMs = 0
			old.answeredMs = 0
		}
		old.aside = false
		old.at = at
		old.atQueueOffset = x.atQueueOffset
		old.checks = x.checks
		old.size = x.size
		old.owner = x.owner
		x = old
	} else {
		x.alreadyCommitted = t.recent.has(x.fingerprint) && !wasReceived(v)
	}
	x.discarded = discarded
	t.addLocked(x)
}

func (t *Table) applyCommit(v *message.View) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	id, marked := rocketmq.MarkTransaction.In(v)
	x := t.findLocked(id)
	// A consumer's retry of a committed message keeps the flag, with a prepared offset of 0.
	if !marked || x == nil || x.topic != string(v.Topic()) {
		return false
	}
	t.removeLocked(x)
	if x.aside { // A replica below format level 8 does not know it, and must keep the same open transactions.
		return true
	}
	for len(t.attempts[x.fingerprint]) > 0 {
		t.setAsideLocked(t.attempts[x.fingerprint][0])
	}
	t.recent.add(commit{x.fingerprint, hashTopic(x.topic)})
	t.recent.savesTopics = t.recent.savesTopics || v.Sealed()
	return true
}

// applyDeletions marks the transactions of deleted topics, which the master then ends.
func (t *Table) applyDeletions(v *message.View) (changed bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.byID) == 0 && len(t.recent.list) == 0 {
		return false, nil
	}
	err = journal.EachDeletedTopic(v, func(topic string) {
		changed = t.recent.forget(topic) || changed // A new topic of that name has seen no message.
		for _, x := range t.byID {
			if x.topic == topic && !x.orphaned {
				x.orphaned = true
				changed = true
				t.orphans++
			}
		}
	})
	return changed, err
}

func (t *Table) applyOp(v *message.View) {
	tag := string(v.Properties().Lookup(message.PropTags))
	t.mu.Lock()
	defer t.mu.Unlock()
	index := t.byID
	if tag == opJavaEnd {
		index = t.open
	}
	for n := range opNumbers(v.Body()) {
		switch x := index[n]; {
		case x == nil:
		case tag == opEnd || tag == opJavaEnd:
			t.removeLocked(x)
		case tag == opAside:
			t.setAsideLocked(x)
		case tag == opCheck:
			t.ages.remove(x)
			x.checks++
			t.ages.add(x)
		case tag == opAsk:
			t.asked[x.id] = struct{}{}
		}
	}
}

func (t *Table) addLocked(x *transaction) {
	t.byID[x.id] = x
	t.ages.add(x)
	t.excess += x.excess()
	if x.at != x.id {
		t.byCopy[x.at] = x
	}
	if !x.discarded {
		t.open[x.atQueueOffset] = x
		t.countLocked(x, 1)
	}
	if x.orphaned {
		t.orphans++
	}
	if x.aside {
		t.aside++
		return
	}
	t.attempts[x.fingerprint] = append(t.attempts[x.fingerprint], x)
}

func (t *Table) removeLocked(x *transaction) {
	delete(t.byID, x.id)
	t.ages.remove(x)
	t.excess -= x.excess()
	delete(t.byCopy, x.at)
	delete(t.asked, x.id)
	if !x.discarded {
		delete(t.open, x.atQueueOffset)
		t.countLocked(x, -1)
	}
	if x.orphaned {
		t.orphans--
	}
	if x.aside {
		t.aside--
		return
	}
	list := t.attempts[x.fingerprint]
	if len(list) == 1 {
		delete(t.attempts, x.fingerprint)
		return
	}
	list[slices.Index(list, x)] = list[len(list)-1]
	t.attempts[x.fingerprint] = list[:len(list)-1]
}

// countLocked adds an open transaction to the totals, or with a sign of -1 removes it.
func (t *Table) countLocked(x *transaction, sign int64) {
	t.bytes += sign * x.size
	h := t.byOwner[x.owner]
	t.byOwner[x.owner] = h.plus(x, sign)
	if h.count+sign == 0 {
		delete(t.byOwner, x.owner)
	}
}

func (t *Table) heldBy(owner string) holding {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byOwner[owner]
}

func (t *Table) findLocked(offset int64) *transaction {
	return cmp.Or(t.byID[offset], t.byCopy[offset])
}

// find returns the transaction whose original or newest copy is at a log offset.
func (t *Table) find(offset int64) (transaction, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if x := t.findLocked(offset); x != nil {
		return *x, true
	}
	return transaction{}, false
}

// claim records c if the transaction is undecided, and reports whether it was. The commit of another attempt
// decides it too, except for its producer's own decision.
func (t *Table) claim(id int64, c claim) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	x := t.byID[id]
	if x == nil {
		return false
	}
	needsOpenSend := c == committingSend || c == unclaimed
	if needsOpenSend && x.aside {
		return false
	}
	commits := func(sibling *transaction) bool { return needsOpenSend && sibling.claim.commits() }
	if x.claim != unclaimed || slices.ContainsFunc(t.attempts[x.fingerprint], commits) {
		return false
	}
	x.claim = c
	if invariant.Enabled {
		t.checkClaimsLocked(x)
	}
	return true
}

// release withdraws a claim whose record was not appended.
func (t *Table) release(id int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if x := t.byID[id]; x != nil {
		x.claim = unclaimed
	}
}

// beginTerm drops the claims of earlier terms. Their records are either applied or lost.
func (t *Table) beginTerm() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, x := range t.byID {
		x.claim = unclaimed
		x.delegated = false
		if x.checks > 0 { // The answers have gone to the former master.
			t.noteAnswerLocked(x)
		}
	}
}

// noteAnswer records that a producer is still working on a transaction.
func (t *Table) noteAnswer(id int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.noteAnswerLocked(t.byID[id])
}

func (t *Table) noteAnswerLocked(x *transaction) {
	if x != nil && t.clocks != nil {
		_, nowMs := t.clocks()
		t.ages.remove(x)
		x.answeredMs = x.ageMs(nowMs)
		t.ages.add(x)
	}
}

// setDelegated sets the field of a transaction and returns its previous value.
func (t *Table) setDelegated(id int64, on bool) (was bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if x := t.byID[id]; x != nil {
		was = x.delegated
		x.delegated = on
	}
	return was
}

// takeAsked returns the transactions that the master wants the replicas to check, oldest first.
func (t *Table) takeAsked() (list []transaction) {
	t.mu.Lock()
	for id := range t.asked {
		list = append(list, *t.byID[id])
	}
	clear(t.asked)
	t.mu.Unlock()
	return oldestFirst(list)
}

// list returns all transactions, oldest first.
func (t *Table) list() []transaction {
	t.mu.Lock()
	list := make([]transaction, 0, len(t.byID))
	for _, x := range t.byID {
		list = append(list, *x)
	}
	t.mu.Unlock()
	return oldestFirst(list)
}

func oldestFirst(list []transaction) []transaction {
	slices.SortFunc(list, func(a, b transaction) int { return cmp.Compare(a.id, b.id) })
	return list
}

// Len counts the open transactions, and the discarded ones that can still be resumed.
func (t *Table) Len() (open, discarded int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.open), len(t.byID) - len(t.open) - t.aside
}

func (t *Table) hasOrphans() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.orphans > 0
}

// Size returns the memory of the open and the discarded transactions, in units of one with short names.
func (t *Table) Size() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return holding{count: int64(len(t.byID)), excess: t.excess}.units()
}

// heldByAll returns the number of the open transactions and the size of those that have been
// measured. Its excess includes that of the discarded ones.
func (t *Table) heldByAll() holding {
	open, _ := t.Len()
	t.mu.Lock()
	defer t.mu.Unlock()
	return holding{int64(open), t.bytes, t.excess}
}

// setMeasured completes the open transaction whose copy is at a log offset. Checkpoints hold neither
// sizes nor owners.
func (t *Table) setMeasured(at, size int64, owner string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if x := t.findLocked(at); x != nil && x.at == at && !x.discarded {
		t.countLocked(x, -1)
		x.size = size
		x.owner = owner
		t.countLocked(x, 1)
	}
}

// Pinned implements projection.Pinner. Discarded transactions expire with the log.
func (t *Table) Pinned() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	lowest := int64(math.MaxInt64)
	for _, x := range t.open {
		lowest = min(lowest, x.at)
	}
	return lowest
}

// NewestCopy returns where the half message of the unfinished transaction that a log offset identifies is now.
func (s *Service) NewestCopy(offset int64) (int64, bool) {
	x, ok := s.deps.Table.find(offset)
	return x.at, ok
}

// TopicAt returns the topic of the unfinished transaction that a log offset identifies.
func (s *Service) TopicAt(offset int64) (string, bool) {
	x, ok := s.deps.Table.find(offset)
	return x.topic, ok
}

package meta

import (
	"iter"
	"slices"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/store/state"
)

// maxBatchNames bounds the groups and topics of a groupBatch, so that their deletions share one record.
const maxBatchNames = journal.MaxChanges / 2

// groupBatch holds deletions of consumer groups that are carried out together. None of them changes what
// another one removes or keeps aside, so the result is that of one deletion after the other.
type groupBatch struct {
	list   []Deletion
	groups map[string]bool
	stems  map[string]bool // The stems of the groups.
	topics map[string]bool
}

func newGroupBatch() *groupBatch {
	return &groupBatch{groups: map[string]bool{}, stems: map[string]bool{}, topics: map[string]bool{}}
}

func (b *groupBatch) add(d Deletion) {
	b.list = append(b.list, d)
	b.groups[d.Name] = true
	for stem := range stems(d.Name) {
		b.stems[stem] = true
	}
	for _, topic := range d.Topics {
		b.topics[topic] = true
	}
}

// mustPrecede reports whether the batch has to be carried out before a group with these offsets is judged.
// Two groups can share a retry topic only if the name of one is a stem of the other.
func (b *groupBatch) mustPrecede(group string, offsets []state.QueueOffset) bool {
	if len(b.groups)+len(b.topics) >= maxBatchNames || b.stems[group] {
		return true
	}
	for stem := range stems(group) {
		if b.groups[stem] {
			return true
		}
	}
	return slices.ContainsFunc(offsets, func(o state.QueueOffset) bool { return b.topics[o.Topic] })
}

// stems yields a name, and each beginning of it that a separator of POP retry topics follows.
func stems(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := 1; i <= len(name); i++ {
			isEnd := i == len(name) || name[i] == '_' || name[i] == '+'
			if isEnd && !yield(name[:i]) {
				return
			}
		}
	}
}

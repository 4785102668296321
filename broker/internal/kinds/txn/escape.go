package txn

import (
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// Settlement implements acting.Settler. Its record ends the transaction that v commits, if any.
func (t *Table) Settlement(v *message.View) *message.Draft {
	t.mu.Lock()
	defer t.mu.Unlock()
	x := t.findLocked(rocketmq.MarkOf(v).Value)
	if x == nil || !x.claim.commits() || v.SysFlag()&message.FlagTransactionMask != message.FlagCommit {
		return nil
	}
	var ids []int64
	for _, sibling := range t.attempts[x.fingerprint] {
		ids = append(ids, sibling.id)
	}
	if x.aside {
		ids = []int64{x.id}
	}
	d := opDraft(opEnd, v.StoreTimestamp(), ids...)
	return &d
}

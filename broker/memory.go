package broker

import (
	"context"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
)

// measureInterval is how soon the ledger learns that a replicated table has changed. A master also tells
// it whenever it admits more.
const measureInterval = time.Second

// accounts are those of the broker's ledger that follow a setting or a replicated table.
type accounts struct {
	pops, leases, transactions, lmqs *limits.Account
}

func (b *Broker) openAccounts() {
	open := b.refusals.Open
	b.memory = accounts{
		pops: open(limits.HeldPopKind), leases: open(limits.LeaseKind),
		transactions: open(limits.TransactionKind), lmqs: open(limits.LMQKind),
	}
}

// promiseMemory lets the limits that an operator has set hold.
func (b *Broker) promiseMemory() {
	c := b.conf.Load()
	usual := conf.Default[conf.Broker]()
	b.memory.pops.Promise("maxPopPollingSize", limits.Changed(c.MaxPopPollingSize, usual.MaxPopPollingSize))
	b.memory.transactions.Promise("transactionMaxOpen", limits.Changed(c.TransactionMaxOpen, usual.TransactionMaxOpen))
	setting := "maxLiteSubscriptionCount"
	most := limits.Changed(c.MaxLiteSubscriptionCount, usual.MaxLiteSubscriptionCount)
	if c.EnableLmqQuota && int64(c.MaxLmqConsumeQueueNum) > most {
		setting = "maxLmqConsumeQueueNum"
		most = int64(c.MaxLmqConsumeQueueNum)
	}
	b.memory.lmqs.Promise(setting, most)
}

// measureTables tells the ledger the sizes of the replicated tables until ctx ends.
func (b *Broker) measureTables(ctx context.Context) error {
	b.promiseMemory()
	b.meta.Measure()
	for range lifecycle.Ticks(ctx, b.clk, measureInterval, nil) {
		b.memory.transactions.Set(b.derived.transactions.Size())
		b.memory.leases.Set(b.derived.pop.Size())
		b.memory.lmqs.Set(b.derived.lmqs.Size())
		b.meta.Measure()
	}
	return nil
}

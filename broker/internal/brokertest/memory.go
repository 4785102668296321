package brokertest

import (
	"runtime"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/limits"
)

// Account returns an account from which one owner can take about so many things of a kind.
func Account(k limits.Kind, things int64) *limits.Account {
	ledger := limits.NewLedger(limits.BrokerWeight, zap.NewNop())
	ledger.Resize(things * k.Cost * 4 / 3)
	return ledger.Open(k)
}

// LiveBytes returns the size of the live heap. A test that calls it must not run in parallel.
func LiveBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // Pools keep their content through one collection.
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

package broker

import (
	"io"
	"net/http"
	"reflect"
	"sync"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/consume/pop"
	"github.com/castor-mq/castor/broker/internal/kinds/txn"
	"github.com/castor-mq/castor/broker/internal/observe/metrics"
	"github.com/castor-mq/castor/broker/internal/produce/dedup"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store"
)

// tally counts a reading of some figures.
type tally func(name string)

func tallied[T any](t tally, name string, value T) T {
	t(name)
	return value
}

type talliedStore struct {
	metrics.Store
	tally
}

func (s talliedStore) ColdStatus() store.ColdStatus {
	return tallied(s.tally, "cold", s.Store.ColdStatus())
}
func (s talliedStore) OldestTime() int64 { return tallied(s.tally, "oldest", s.Store.OldestTime()) }
func (s talliedStore) LogFolders() []store.LogFolder {
	return tallied(s.tally, "folders", s.Store.LogFolders())
}

type talliedPops struct {
	metrics.Pops
	tally
}

func (p talliedPops) Counts() []pop.Counts { return tallied(p.tally, "pop counts", p.Pops.Counts()) }
func (p talliedPops) Gauges() pop.Gauges   { return tallied(p.tally, "pop gauges", p.Pops.Gauges()) }

type talliedTransactions struct {
	metrics.Transactions
	tally
}

func (t talliedTransactions) Stats() map[string]txn.TopicStats {
	return tallied(t.tally, "transactions", t.Transactions.Stats())
}

type talliedDedup struct{ tally }

func (d talliedDedup) Stats() dedup.Stats { return tallied(d.tally, "dedup", dedup.Stats{}) }

// talliedHA has replicas, so that their metrics are read too.
type talliedHA struct {
	ha.Mode
	tally
}

func (h talliedHA) Replicated() bool  { return true }
func (h talliedHA) Status() ha.Status { return tallied(h.tally, "replication", h.Mode.Status()) }

// tallyFunctions counts the calls of the sources that are functions without parameters, and so return one figure.
func tallyFunctions(sources *metrics.Sources, count tally) {
	fields := reflect.ValueOf(sources).Elem()
	for i := range fields.NumField() {
		name, field := fields.Type().Field(i).Name, fields.Field(i)
		if field.Kind() != reflect.Func || field.Type().NumIn() > 0 || name == "Config" {
			continue
		}
		read := reflect.ValueOf(field.Interface())
		field.Set(reflect.MakeFunc(field.Type(), func([]reflect.Value) []reflect.Value {
			return tallied(count, name, read.Call(nil))
		}))
	}
}

func TestAScrapeReadsEachFigureOnce(t *testing.T) {
	t.Parallel()
	b := promBroker(t, nil)
	var mu sync.Mutex
	counts := map[string]int{}
	count := tally(func(name string) {
		mu.Lock()
		defer mu.Unlock()
		counts[name]++
	})
	sources := b.gauges
	sources.Store = talliedStore{sources.Store, count}
	sources.Pop = talliedPops{sources.Pop, count}
	sources.Transactions = talliedTransactions{sources.Transactions, count}
	sources.Dedup = talliedDedup{count}
	sources.HA = talliedHA{sources.HA, count}
	tallyFunctions(&sources, count)
	exporter := check.Must(metrics.Open(b.conf.Load(), nil, zap.NewNop()))
	defer exporter.Close()
	exporter.Connect(&sources, b.Addr())

	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response := check.Must(client.Get("http://" + exporter.Addr() + "/metrics?compat=exporter"))
	check.Must(io.Copy(io.Discard, response.Body))
	check.NoError(t, response.Body.Close())
	mu.Lock()
	defer mu.Unlock()
	check.Equal(t, "readings of the transactions", counts["transactions"], 1)
	for name, n := range counts {
		if n > 1 {
			t.Errorf("a scrape has read %s %d times", name, n)
		}
	}
}

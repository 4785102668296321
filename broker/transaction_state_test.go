package broker

import (
	"bytes"
	"compress/gzip"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
)

func TestTransactionsAndDedupReachNewReplica(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, quickChecks(nil))
		m := g.master
		m.client.createDedupTopic("T")
		m.client.ok(code.EndTransaction, m.client.begin("done"), nil)
		m.client.begin("open")
		m.client.send("T", 0, "x", "UNIQ_KEY", "a")
		for range 5 {
			m.client.send("T", 0, strings.Repeat("x", 1<<20))
		}
		m.client.ok(code.UpdateBrokerConfig, nil, "fileReservedTime=0")
		m.until("the first segment is deleted", func() bool {
			m.client.ok(code.DeleteExpiredCommitLog, nil, nil)
			return m.store.Log.Min() > 0
		})

		keys := maps.Clone(m.keys)
		delete(keys, "storePathRootDir")
		b := startBroker(t, keys)
		b.until("the new replica has the master's state", func() bool {
			return len(b.ha.Assigned().SyncStateSet) == 3 &&
				bytes.Equal(b.derived.transactions.Encode(nil), m.derived.transactions.Encode(nil)) &&
				bytes.Equal(b.derived.dedup.Encode(nil), m.derived.dedup.Encode(nil))
		})
		b.client.joinProducers("P")
		b.client.answerCheck(b.client.nextCheck(), message.FlagCommit)
		b.awaitTransactions(0, 0)
	})
}

// javaStoreWithTransactions unpacks a store in which Apache RocketMQ left one transaction open,
// after checking it repeatedly and ending others in every way.
func javaStoreWithTransactions(t *testing.T) string {
	must := func(err error) {
		t.Helper()
		check.NoError(t, err)
	}
	dir := t.TempDir()
	must(os.CopyFS(dir, os.DirFS("../store/testdata/java-v5")))
	segments, err := filepath.Glob(filepath.Join(dir, "commitlog", "*.gz"))
	must(err)
	for _, path := range segments {
		packed, err := os.ReadFile(path)
		must(err)
		r, err := gzip.NewReader(bytes.NewReader(packed))
		must(err)
		data, err := io.ReadAll(r)
		must(err)
		must(os.WriteFile(strings.TrimSuffix(path, ".gz"), data, 0o600))
		must(os.Remove(path))
	}
	return dir
}

func TestTransactionsOfJavaStore(t *testing.T) {
	t.Parallel()
	b := startAPIBroker(t, map[string]string{
		"storePathRootDir": javaStoreWithTransactions(t), "takeOverDespiteLosses": "true",
	})
	b.awaitTransactions(1, 0)
	half := b.last(rocketmq.HalfTopic, 0)
	topic := half.Properties().Map()["REAL_TOPIC"]
	b.client.answerCheck(&half, message.FlagCommit)
	for _, v := range b.all(rocketmq.HalfTopic, 0) {
		b.client.answerCheck(&v, message.FlagCommit)
	}
	if got := b.transactions.Stats()[topic]; got.Commits != 1 || got.Open != 0 {
		t.Errorf("after a commit of every half message: %+v", got)
	}
}

func TestTransactionsAreExported(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		open := b.client.begin("open")
		b.client.ok(code.EndTransaction, b.client.begin("yes"), nil)
		b.client.ok(code.EndTransaction, rollbackOf(b.client.begin("no")), nil)
		b.stop()
		cfg, err := StoreConfig(b.conf.Load())
		check.NoError(t, err)
		dir := t.TempDir()
		for range 2 {
			check.NoError(t, store.Export(cfg, vfs.Unsynced{}, zap.NewNop(), dir))
		}
		text, err := os.ReadFile(filepath.Join(dir, "consumerOffset.json"))
		check.NoError(t, err)
		table := decode[body.ConsumerOffsetSerializeWrapper](t, text).OffsetTable
		from := table[rocketmq.HalfTopic+"@CID_RMQ_SYS_TRANS"][0]
		b.start()
		if got := bodies(b.all(rocketmq.HalfTopic, 0)[from:]); len(got) != 1 || got[0] != "open" {
			t.Errorf("a Java broker would check %q", got)
		}
		b.client.ok(code.EndTransaction, open, nil)
		b.wantCommitted("yes", "open")
	})
}

package txn_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kinds/txn"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/logsim"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/state"
)

var half = message.Draft{
	Topic: halfTopic, Properties: brokertest.Properties("REAL_TOPIC", "T", "PGROUP", "P", "UNIQ_KEY", "k"),
}

func TestOnlyACommitInItsTopicEndsTheTransactionAtOffsetZero(t *testing.T) {
	g := logsim.New(0, txn.NewTable, nil)
	g.Append(half)
	for _, c := range []struct {
		topic string
		flag  int32
		open  int
	}{{"%RETRY%G", message.FlagCommit, 1}, {"T", 0, 1}, {"T", message.FlagCommit, 0}} {
		g.Append(message.Draft{Topic: c.topic, SysFlag: c.flag})
		g.Settle()
		open, _ := g.Master().Len()
		check.Equal(t, fmt.Sprint("open after ", c), open, c.open)
	}
}

func TestApplyReportsWhetherACheckpointIsDue(t *testing.T) {
	g, table := logsim.New(0, txn.NewTable, nil), txn.NewTable()
	deletion := message.Draft{Topic: state.Topic, Body: state.Append(nil, state.TopicDelete("T"))}
	other := message.Draft{Topic: state.Topic, Body: state.Append(nil, state.TopicDelete("U"))}
	commit := message.Draft{Topic: "T", SysFlag: message.FlagCommit}
	for i, c := range []struct {
		draft message.Draft
		want  bool
	}{
		{half, true}, {message.Draft{Topic: "T"}, false}, {deletion, true},
		{commit, true}, {commit, false}, {other, false}, {deletion, true}, {deletion, false},
	} {
		v := g.Append(c.draft)
		check.Equal(t, fmt.Sprint("record ", i), check.Must(table.Apply(v.PhyOffset(), v)), c.want)
	}
	check.Equal(t, "size of an empty table", len(table.Encode(nil)), 0)
}

func TestMalformedCheckpointIsRefused(t *testing.T) {
	g := logsim.New(0, txn.NewTable, nil)
	g.Append(half)
	g.Settle()
	good := g.Master().Encode(nil)
	check.Equal(t, "version, no commits; after the fingerprint: flags, numbers, texts",
		fmt.Sprintf("%x %x", good[:2], good[18:]), "0100 000000000002010002540250026b")
	bad := [][]byte{append([]byte{3}, good[1:]...), append(good[:len(good):len(good)], good[2:]...), {1}, {1, 2, 0}}
	for n := 3; n < len(good); n++ {
		bad = append(bad, good[:n])
	}
	for _, data := range bad {
		check.Equal(t, fmt.Sprintf("%x is refused", data), txn.NewTable().Decode(data) != nil, true)
	}
}

func TestList(t *testing.T) {
	scenario(t, "has the oldest transactions of a topic", func(t *testing.T, f *fixture) {
		other := f.begin("other", "REAL_TOPIC", "U", checkTimes, "1")
		for i := range adminext.MaxPending + 5 {
			f.begin(fmt.Sprint(i))
		}
		list := f.service.List("T")
		check.Equal(t, "total", list.Total, adminext.MaxPending+5)
		check.Equal(t, "listed", len(list.Messages), adminext.MaxPending)
		for i, p := range list.Messages {
			check.Equal(t, "id", p.ID, fmt.Sprint(i))
		}
		check.Equal(t, "first of all topics", f.service.List("").Messages[0], adminext.Pending{
			Topic: "U", ID: "other", Position: other.Offset, TimeMs: brokertest.StartMs, ProducerGroup: "P", Checks: 1,
		})
		check.Equal(t, "open in U", f.service.Stats()["U"].Open, 1)
	})
}

func TestSettlementOfACommitThatGoesElsewhere(t *testing.T) {
	scenario(t, "ends all attempts", func(t *testing.T, f *fixture) {
		first, second := f.begin("a"), f.begin("a")
		settlement := func(offset int64, flag int32) *message.Draft {
			return f.table.Settlement(logsim.New(0, txn.NewTable, nil).Append(
				message.Draft{Topic: "T", SysFlag: flag, PreparedOffset: offset}))
		}
		check.Equal(t, "before the decision", settlement(first.Offset, message.FlagCommit), nil)
		f.Hold()
		f.submit(first)
		check.Equal(t, "of a plain message", settlement(first.Offset, 0), nil)
		check.Equal(t, "of no transaction", settlement(1, message.FlagCommit), nil)
		d := settlement(first.Offset, message.FlagCommit)
		check.Equal(t, "record", fmt.Sprintf("%s %s %s", d.Topic, message.Props(d.Properties).Lookup("TAGS"), d.Body),
			fmt.Sprintf("%s end %d,%d,", opTopic, first.Offset, second.Offset))
	})
}

func TestCountOfChecksNeverMakesAMessageTooLarge(t *testing.T) {
	scenario(t, "commit", func(t *testing.T, f *fixture) {
		check.NoError(t, f.end(f.begin("a")))
		used := len(f.Messages("T", 3)[0].Properties()) + len("pad") + 2
		f.connect()
		full := f.begin("b", "pad", strings.Repeat("x", message.MaxProperties-used))
		f.pass(3)
		check.NoError(t, f.end(full))
		f.expect("a b", 0, 0)
	})
}

func TestJava(t *testing.T) {
	const group = "CID_RMQ_SYS_TRANS"
	scenario(t, "import ends what Java has ended or passed", func(t *testing.T, f *fixture) {
		check.NoError(t, f.table.ImportJava(f.Store))
		f.begin("passed")
		open := f.begin("open")
		f.begin("ended")
		f.Put(opTopic, 0, "x,2,77", "TAGS", "d")
		f.Put(discardTopic, 0, "discarded", "REAL_TOPIC", "T")
		f.Commit(state.OffsetPut(group, halfTopic, 0, 1))
		check.NoError(t, f.table.ImportJava(f.Store))
		check.NoError(t, f.end(open))
		f.expect("open", 0, 1)
	})
	scenario(t, "export copies the open transactions behind Java's progress", func(t *testing.T, f *fixture) {
		progress := func(topic string) string { return fmt.Sprintln(f.Store.State.Offset(group, topic, 0)) }
		check.NoError(t, f.table.ExportJava(f.Store, ""))
		f.begin("discarded")
		f.Configure(func(c *conf.Broker) { c.TransactionCheckMax = 0 })
		f.pass(3)
		check.NoError(t, errors.Join(f.end(f.begin("repeat")), f.end(rollback(f.begin("rolled back")))))
		f.begin("repeat")
		f.begin("open")
		check.NoError(t, f.table.ExportJava(f.Store, ""))
		check.Equal(t, "progress", progress(halfTopic)+progress(opTopic), "5 true\n1 true\n")
		copies := f.Messages(halfTopic, 0)[5:]
		check.Equal(t, "copies", fmt.Sprintf("%d %s", len(copies), copies[0].Body()), "1 open")
		f.Damage(copies[0].PhyOffset(), "open")
		check.Equal(t, "a damaged message is exported", f.table.ExportJava(f.Store, "") == nil, false)
	})
	scenario(t, "half messages in RocksDB are reported", func(t *testing.T, f *fixture) {
		const topic = "RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC"
		f.Store.Queues.GetOrCreate(topic, 0)
		for lines := range 2 {
			go func() { _ = f.service.Run(t.Context()) }()
			f.pass(0)
			f.expectLogged("transRocksDBEnable", lines)
			f.Put(topic, 0, "half")
		}
	})
}

func TestDigestCoversOnlyUnfinishedTransactions(t *testing.T) {
	g, table := logsim.New(0, txn.NewTable, nil), txn.NewTable()
	sum := func() uint64 {
		return check.Must(projection.InMemory("transactions", table).(projection.Digester).Digest()())
	}
	empty := sum()
	for i, d := range []message.Draft{half, {Topic: "T", SysFlag: message.FlagCommit}} {
		v := g.Append(d)
		check.Must(table.Apply(v.PhyOffset(), v))
		check.Equal(t, "the digest is that of an empty table", sum() == empty, i == 1)
	}
}

func TestDamagedBodyLeavesTheTransactionAsItIs(t *testing.T) {
	d := half
	d.Body = []byte("pay 100")
	v := logsim.New(0, txn.NewTable, nil).Append(d)
	intact, damaged := txn.NewTable(), txn.NewTable()
	check.Must(intact.Apply(v.PhyOffset(), v))
	v.Body()[4] ^= 8
	check.Must(damaged.Apply(v.PhyOffset(), v))
	check.Equal(t, "the table", string(damaged.Encode(nil)), string(intact.Encode(nil)))
}

func TestCheckpointHasTheTopicsOfCommitsOnlyFromLevel4On(t *testing.T) {
	for sealed, version := range map[bool]byte{false: 1, true: 2} {
		g, table := logsim.New(0, txn.NewTable, nil), txn.NewTable()
		apply := func(d message.Draft) bool {
			v := g.Append(d)
			return check.Must(table.Apply(v.PhyOffset(), v))
		}
		deletes := func(topic string) bool {
			return apply(message.Draft{Topic: state.Topic, Body: state.Append(nil, state.TopicDelete(topic))})
		}
		apply(half)
		commit := message.Draft{Topic: "T", SysFlag: message.FlagCommit}
		check.NoError(t, commit.Prepare())
		if sealed {
			commit.Seal()
		}
		var v message.View
		check.NoError(t, v.Parse(commit.Encode(nil, 0, 1000, 0)))
		check.Must(table.Apply(1000, &v))
		data := table.Encode(nil)
		check.Equal(t, "version", data[0], version)
		check.Equal(t, "a truncated one is refused", txn.NewTable().Decode(data[:len(data)-1]) != nil, true)
		check.NoError(t, table.Decode(data))
		check.Equal(t, "forgotten with another topic", deletes("U"), !sealed)
		check.Equal(t, "forgotten with its own", deletes("T"), sealed)
	}
}

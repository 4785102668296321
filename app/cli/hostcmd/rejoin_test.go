package hostcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/identity/record"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/savedfile"
	"github.com/castor-mq/castor/store/state"
)

const revived = election.EpochsPerGeneration

// revivedSite answers for a controller and its replicas.
type revivedSite struct {
	leads  bool
	group  body.ReplicasInfo
	id     string
	health adminext.ControllerHealth
	epochs map[string]broker.Epochs
	known  int32 // The epoch in the identity file of the store that asks.
}

func (s *revivedSite) Call(
	_ context.Context, addr string, rc code.Request, _ header.Appender, _ []byte,
) (*remoting.Reply, error) {
	var h header.Appender
	var data []byte
	switch rc {
	case code.ControllerGetMetadataInfo:
		h = rocketmq.WithFields(&header.GetMetaDataResponse{IsLeader: s.leads},
			adminext.ControllerHealthField, string(check.Must(json.Marshal(s.health))))
	case code.ControllerGetSyncStateData:
		data = fastjson.Marshal(body.BrokerReplicasInfo{ReplicasInfoTable: map[string]body.ReplicasInfo{"g": s.group}})
	case code.ExchangeBrokerHAInfo:
		h = rocketmq.WithFields(&header.ExchangeHAInfoResponse{MasterHAAddress: "w:1"}, routeext.GroupID, s.id)
	case code.GetBrokerEpochCache:
		cache := body.EpochEntryCache{MaxOffset: math.MaxInt64}
		for _, e := range s.epochs[addr] {
			_, end := s.epochs[addr].At(e.Start)
			cache.EpochList = append(cache.EpochList,
				body.EpochEntry{Epoch: e.Epoch, StartOffset: e.Start, EndOffset: end})
		}
		data = fastjson.Marshal(cache)
	}
	r := &remoting.Reply{}
	return r, r.Parse(remoting.AppendCommand(nil, &remoting.Command{Flag: 1}, h, data)[4:])
}

func TestOnlyAStoreFromBeforeARevivalHasAFork(t *testing.T) {
	epochs := func(pairs ...int64) (list broker.Epochs) {
		for i := 0; i < len(pairs); i += 2 {
			list = append(list, broker.Epochs{{Epoch: int32(pairs[i]), Start: pairs[i+1]}}...)
		}
		return list
	}
	listed := func(s *revivedSite) { s.group.NotInSyncReplicas = []body.ReplicaIdentity{{BrokerAddress: "own:2"}} }
	for i, c := range []struct {
		own    broker.Epochs
		change func(*revivedSite)
		want   string
	}{
		{epochs(1, 0, 2, 100), func(*revivedSite) {}, "500"},
		{epochs(1, 0, 2, 100, 3, 700), func(*revivedSite) {}, "500"},
		{epochs(1, 0, 2, 100, 3, 300), func(*revivedSite) {}, "300"},
		{epochs(1, 0), func(*revivedSite) {}, "100"},
		{nil, func(*revivedSite) {}, "-1"},
		{nil, func(s *revivedSite) { s.known = 2 }, "-1"},
		{nil, func(s *revivedSite) { s.known = revived }, "no site was revived"},
		{nil, listed, "is not fenced"},
		{epochs(1, 0), listed, "100"}, // A new disk has joined at the address of this one.
		{epochs(1, 0, 2, 100), func(s *revivedSite) { delete(s.epochs, "old") }, "-1"},
		{epochs(2, 100, revived, 500), func(*revivedSite) {}, "no site was revived"},
		{epochs(1, 0), func(s *revivedSite) { s.group.MasterEpoch = 9 }, "no site was revived"},
		{epochs(1, 0), func(s *revivedSite) { s.group.MasterAddress = "" }, "last copy"},
		{epochs(1, 0), func(s *revivedSite) { s.leads = false }, "as the leader"},
		{epochs(1, 0), func(s *revivedSite) { s.id = "8" }, "another history"},
		{epochs(1, 0), func(s *revivedSite) { s.id, s.health.Excluded = "8", []string{"other:1"} }, "another history"},
		{epochs(1, 0), func(s *revivedSite) { s.id, s.health.Excluded = "8", []string{"own:1"} }, "0"},
	} {
		s := &revivedSite{leads: true, id: "7", epochs: map[string]broker.Epochs{
			"new": epochs(revived, 500), "old": epochs(1, 0, 2, 100, revived, 500),
		}}
		s.group = body.ReplicasInfo{MasterAddress: "new", MasterEpoch: revived + 1}
		s.group.InSyncReplicas = []body.ReplicaIdentity{{BrokerAddress: "new"}, {BrokerAddress: "old"}}
		c.change(s)
		keys := &conf.Broker{}
		keys.BrokerName, keys.ControllerAddr, keys.StorePathRootDir = "g", "c:1", t.TempDir()
		keys.BrokerIP1, keys.ListenPort = "own", 2
		keys.StorePathEpochFile = filepath.Join(keys.StorePathRootDir, "epochs")
		if c.own != nil {
			check.NoError(t, os.WriteFile(keys.StorePathEpochFile, c.own.Encode(), 0o600))
		}
		check.NoError(t, record.Save(vfs.OS{}, filepath.Join(keys.StorePathRootDir, election.IdentityFile),
			map[string]any{"Known": election.Membership{Group: 7, Epoch: s.known}}))
		from, err := findFork(t.Context(), adminclient.New(adminclient.Config{Transport: s}), keys)
		got := fmt.Sprint(from)
		if err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("case %d: got %d, %v, want %s", i, from, err, c.want)
		}
	}
}

// rawLog is the only segment of a store.
type rawLog struct {
	*testing.T
	data []byte
}

func (l *rawLog) add(topic, text string, flag int32, mark rocketmq.Mark, properties ...string) (offset int64) {
	at := netip.MustParseAddrPort("127.0.0.1:1")
	d := message.Draft{
		Topic: topic, QueueID: 1, Body: []byte(text), SysFlag: flag, PreparedOffset: mark.Encode(),
		BornHost: at, StoreHost: at,
	}
	for i := 0; i < len(properties); i += 2 {
		d.Properties = message.AppendProp(d.Properties, properties[i], properties[i+1])
	}
	check.NoError(l, d.Prepare())
	offset = int64(len(l.data))
	l.data = d.Encode(l.data, 0, offset, 1000)
	return offset
}

func (l *rawLog) save(from int64, out string) (*savedfile.Tail, error) {
	const size = 1 << 16
	root := l.TempDir()
	cfg := store.Config{Root: root, CommitLogDir: filepath.Join(root, "commitlog"), SegmentSize: size}
	check.NoError(l, os.Mkdir(cfg.CommitLogDir, 0o700))
	segment := append(l.data, make([]byte, size-len(l.data))...) //nolint:gocritic // The log stays as it is.
	check.NoError(l, os.WriteFile(filepath.Join(cfg.CommitLogDir, strings.Repeat("0", 20)), segment, 0o600))
	saved := newTail("g", []time.Duration{time.Second, time.Minute}, out)
	return saved, store.ReadLog(cfg, vfs.OS{}, func(log *commitlog.Log) error {
		return saved.Save(l.Context(), log, from)
	})
}

func linesOf(f savedfile.File) (text string) {
	data, _ := os.ReadFile(f.Path) // There may be none.
	for line := range strings.Lines(string(data)) {
		var l struct{ Topic, Body, DeliverAt string }
		_ = json.Unmarshal([]byte(line), &l) // A bad line shows as an empty one.
		text += strings.TrimSpace(fmt.Sprint(l.Topic, " ", l.Body, " ", l.DeliverAt)) + ";"
	}
	return text
}

func TestTheTailHasWhatApplicationsSentAndNoCopies(t *testing.T) {
	l := &rawLog{T: t}
	none := rocketmq.Mark{}
	mark := func(kind rocketmq.MarkKind, value int64) rocketmq.Mark {
		return rocketmq.Mark{Kind: kind, Value: value}
	}
	to := []string{message.PropRealTopic, "T", message.PropTimerOutMs, "4999"}
	half := func(text string) int64 { return l.add(rocketmq.HalfTopic, text, message.FlagPrepared, none, to[:2]...) }
	timer := func(text string, origin int64) int64 {
		return l.add(rocketmq.TimerTopic, text, 0, mark(rocketmq.MarkTimer, origin), to...)
	}
	l.add("T", "shared", 0, none)
	sharedHalf, sharedTimer := half("shared half"), timer("shared timer", rocketmq.NoOrigin)

	from := l.add("T", "plain", 0, none)
	l.add("T", "deduplicated", 0, mark(rocketmq.MarkDedup, 60))
	l.add("T", "shared half", message.FlagCommit, mark(rocketmq.MarkTransaction, sharedHalf))
	l.add("T", "committed", message.FlagCommit, mark(rocketmq.MarkTransaction, half("committed")))
	l.add(rocketmq.OpTopic, fmt.Sprint(1, ",", half("rolled back"), ","), 0, none, message.PropTags, rocketmq.OpEnd)
	open := half("open")
	l.add(rocketmq.OpTopic, fmt.Sprint(open, ","), 0, none, message.PropTags, "check")
	l.add(rocketmq.HalfTopic, "open", message.FlagPrepared, mark(rocketmq.MarkTransaction, open+1), to[:2]...)
	l.add("T", "timer", 0, mark(rocketmq.MarkTimer, timer("timer", rocketmq.NoOrigin)))
	l.add("T", "shared timer", 0, mark(rocketmq.MarkTimer, timer("shared timer", sharedTimer)))
	l.add(state.Topic, "x", 0, mark(rocketmq.MarkTimer, timer("recalled", rocketmq.NoOrigin)))
	l.add("T", "delayed", 0, mark(rocketmq.MarkDelay, l.add(rocketmq.ScheduleTopic, "delayed", 0, none, to[:2]...)))
	l.add(rocketmq.ScheduleTopic, "retry", 0, none, message.PropRealTopic, "%RETRY%g")
	l.add("%DLQ%g", "dead", 0, none)
	l.add(rocketmq.SelfTestTopic, "probe", 0, none)
	damaged := l.add("T", "damaged", 0, none)
	l.add("U", "behind the damage", 0, none)
	l.data[damaged+90] ^= 1

	saved, err := l.save(from, t.TempDir())
	check.NoError(t, err)
	check.Equal(t, "saved", linesOf(saved.Sent), "T plain;T deduplicated;T shared half;T committed;"+
		"T timer 1970-01-01T00:00:05.000Z;T delayed 1970-01-01T00:01:01.000Z;U behind the damage;")
	check.Equal(t, "undecided", linesOf(saved.Undecided), "T open;")
	folder{T: t}.has(describeTail(saved, from), ": 6 of T, 1 of U.", "open transactions", "unreadable in 1 places")

	saved = check.Must(l.save(unknownFork, t.TempDir()))
	folder{T: t}.has(linesOf(saved.Sent)+describeTail(saved, unknownFork), "T shared;", "shared log is unknown")

	saved, err = l.save(int64(len(l.data)), t.TempDir())
	check.NoError(t, err)
	check.Equal(t, "nothing", describeTail(saved, from),
		"This store has no message to send that the revived site lacks.")
	_, err = l.save(from, filepath.Join(t.TempDir(), "missing"))
	check.Equal(t, "a file that cannot be written is an error", errors.Is(err, fs.ErrNotExist), true)
}

func TestRejoinSavesNothingIntoTheStore(t *testing.T) {
	keys, _, err := conf.Load[conf.Broker]("", nil, nil)
	check.NoError(t, err)
	keys.StorePathRootDir, keys.StorePathCommitLog = t.TempDir(), t.TempDir()
	for _, out := range []string{keys.StorePathRootDir, keys.StorePathCommitLog} {
		err := new(tool).saveAndEmpty(t.Context(), keys, out)
		check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "a part of the store"), true)
	}
}

func TestSavedFilesOutlastTheStoreAndAreListedAgain(t *testing.T) {
	keys := &conf.Broker{}
	keys.StorePathRootDir = filepath.Join(t.TempDir(), "store")
	check.NoError(t, os.Mkdir(keys.StorePathRootDir, 0o700))
	const user = 4321
	isRoot := os.Chown(keys.StorePathRootDir, user, user) == nil
	l := &rawLog{T: t}
	l.add("T", "text", 0, rocketmq.Mark{})
	saved := check.Must(l.save(0, t.TempDir()))
	check.NoError(t, recordSaved(keys.StorePathRootDir, saved.Paths()))
	check.NoError(t, host.Empty(keys.StorePathRootDir))
	old := filepath.Join(filepath.Dir(keys.StorePathRootDir), "saved-20270102T205051Z.jsonl")
	check.NoError(t, os.WriteFile(old, []byte("1\n2\n"), 0o600))

	var out strings.Builder
	(&tool{Env: cli.Env{Stdout: &out}}).listWaiting(keys)
	folder{T: t}.has(out.String(), saved.Sent.Path+" waits, with 1 ", old+" waits, with 2 ", "castor site resend")
	for _, path := range []string{saved.Sent.Path, old, filepath.Join(keys.StorePathRootDir, savedfile.ListFile)} {
		if uid := check.Must(os.Stat(path)).Sys().(*syscall.Stat_t).Uid; isRoot && uid != user {
			t.Errorf("%s belongs to %d", path, uid)
		}
	}
}

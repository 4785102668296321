package unread

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/retention/grace"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// fixture is a master whose topic T has keep.unread and ten messages. G has read three of them, and H seven.
type fixture struct {
	*brokertest.Broker
	s *Service
	t *testing.T
	// expired is the log offset below which a harsher setting deletes, and lease the oldest one of G in T.
	expired, lease int64
}

func newFixture(t *testing.T) *fixture {
	b := brokertest.New(t, nil)
	f := &fixture{Broker: b, t: t, lease: math.MaxInt64}
	b.Start()
	b.PutTopic("T", 1, func(c *body.TopicConfig) { c.Attributes = map[string]string{schema.KeepUnread: "true"} })
	f.fill("T", 10)
	f.open()
	f.play("G@3 H@7")
	return f
}

// open replaces the service with that of a new master.
func (f *fixture) open() {
	graces := &grace.Service{
		Settings: f.Config, Tables: f.Store.State, Journal: f.Journal, Clock: f.Clock,
		Log: f.Log, FS: f.FS, Dir: "/store",
	}
	graces.Load()
	graces.NoteSettings()
	f.s = New(Deps{
		Store: f.Store, Tables: f.Store.State, Queues: f.Store.Queues, Meta: f.Meta, Journal: f.Journal, Log: f.Log,
		Pins: pins.NewBoard(f.Clock), Copies: f.Waiting, Grace: graces,
		FirstUncommitted: f.Offsets.FirstUncommitted,
		FirstOpenLetter:  func(_ string, _ *queue.Queue, workedBelow int64) int64 { return workedBelow },
		OldestLease: func(group, topic string, _ int32) int64 {
			return map[bool]int64{true: f.lease, false: math.MaxInt64}[group+topic == "GT"]
		},
		DeletesBelow: func(milder *conf.Broker, _ int64) int64 {
			return map[bool]int64{true: f.expired}[milder.FileReservedTime > f.Config().FileReservedTime]
		},
		TimerBytes: func() map[string]int64 { return nil }, OtherPins: func() int64 { return 0 },
	})
	f.s.BeginTerm(f.Term)
}

// messageBytes is about what fill charges for a message.
const messageBytes = 10_000

func (f *fixture) fill(topic string, n int, props ...string) {
	if f.Meta.Topic(topic) == nil {
		f.PutTopic(topic, 1)
	}
	for range n {
		f.Put(topic, 0, strings.Repeat("x", messageBytes-300), props...)
	}
}

// play carries out a script. G@3 is a commit in T, G>3 a reset, -G a deletion, and a=b an attribute of T.
func (f *fixture) play(script string) {
	for word := range strings.FieldsSeq(script) {
		i := max(strings.IndexAny(word, "@>=:"), 0)
		name, value := word[:i], word[i+1:]
		n, _ := strconv.ParseInt(value, 10, 64)
		switch d, err := time.ParseDuration(word); {
		case err == nil:
			f.Clock.Advance(d)
		case word[i] == '>':
			f.Commit(slices.Concat(f.s.BeforeSkip("T"), f.s.BeforeRewind("T"))...)
			fallthrough
		case word[i] == '@':
			f.PutGroup(name)
			f.Commit(state.OffsetPut(name, "T", 0, n))
		case word[i] == '=':
			next := *f.Meta.Topic("T")
			next.Attributes = map[string]string{}
			maps.Copy(next.Attributes, f.Meta.Topic("T").Attributes)
			next.Attributes[name] = value
			f.Commit(append(f.s.BeforeUpdate(f.Meta.Topic("T"), &next), state.TopicPut(&next))...)
		case word[i] == '-':
			f.Commit(append(f.s.BeforeRemoval(map[string]bool{"T": true}), map[string]state.Change{
				"G": state.GroupDelete("G", true), "T": state.TopicDelete("T"), "all": state.EmptiedPut("T", 0, 10),
			}[value])...)
		default:
			f.act(cmp.Or(name, word), n)
		}
	}
}

func (f *fixture) act(name string, n int64) {
	switch name {
	case "failover":
		f.open()
	case "share": // In messages.
		f.s.Pins.Post(pins.Room{Capacity: 6 * n * messageBytes}, nil)
		fallthrough
	case "measure":
		check.NoError(f.t, f.s.measure(f.t.Context(), f.Term))
	case "works":
		f.Definitions.Forked = func() bool { return true } // Every group counts as defined.
		fallthrough
	case "looks":
		f.PutGroup("W")
		f.Commit(state.OffsetPut("W", "%DLQ%G", 0, n))
	case "lease":
		f.lease = n
	case "expired":
		f.expired = check.Must(f.Store.Queues.Get("T", 0).At(n)).Phy
	case "hours":
		f.Configure(func(c *conf.Broker) { c.FileReservedTime = int32(n) })
		f.s.Grace.NoteSettings()
	case "kept":
		f.PutTopic("U", 1, func(c *body.TopicConfig) { c.Attributes = f.Meta.Topic("T").Attributes })
	case "letters", "foreign":
		f.fill("%DLQ%G", int(n), message.PropRetryTopic, map[string]string{"letters": "T", "foreign": "Logs"}[name])
	default:
		f.fill(name, int(n))
	}
}

func (f *fixture) kept() string {
	var kept []string
	for _, q := range f.s.Waiting() {
		kept = append(kept, fmt.Sprint(q.Topic, ":", q.Ranges[0].From))
	}
	for _, d := range f.s.Deleted() {
		if !d.Exists {
			kept = append(kept, fmt.Sprint("deleted ", d.Topic, ":", d.From[0]))
		}
	}
	return strings.Join(kept, " ")
}

func playAll(t *testing.T, scripts map[string]string, result func(*fixture) string) {
	for script, want := range scripts {
		t.Run(script, func(t *testing.T) {
			f := newFixture(t)
			f.play(script)
			check.Equal(t, "the result", result(f), want)
		})
	}
}

func TestWhatIsKept(t *testing.T) {
	playAll(t, map[string]string{
		"G@9":                                 "T:7",
		"G@10 H@10":                           "",
		"lease:1":                             "T:1",
		"TOOLS_CONSUMER@0":                    "T:3",
		"keep.for=H 599s":                     "T:3",
		"keep.for=H 10m":                      "T:7",
		"keep.for=H;new":                      "T:3",
		"keep.for=H;new measure":              "T:0",
		"keep.unread=false G@5 failover":      "T:5",
		"keep.unread=false 10m":               "",
		"G>10 10m":                            "T:3",
		"G>10 11m":                            "T:7",
		"G>5 6m G>10 6m":                      "T:5",
		"G>1 failover":                        "T:3",
		"G>1 failover measure":                "T:1",
		"letters:1 -G":                        "T:3 %DLQ%G:0",
		"letters:1 -G 11m":                    "T:7",
		"-all measure":                        "T:3",
		"-all 11m":                            "",
		"G>10 -T":                             "deleted T:3",
		"G>10 6m -G 6m":                       "T:7",
		"keep.for=H 10m keep.for=G":           "T:7",
		"G@10 H@10 -G measure T:2 H@12":       "T:10",
		"-all share:7 G>0 measure":            "T:3",
		"letters:3 looks:2":                   "T:3 %DLQ%G:0",
		"letters:3 works:2":                   "T:3 %DLQ%G:2",
		"share:9 keep.for=H %DLQ%H:1 11m":     "T:7 %DLQ%H:0",
		"-T 11m":                              "",
		"failover share:1":                    "T:3",
		"G@10 H@10 share:8 G>0 measure":       "T:4",
		"G@10 H@10 G>0 failover share:8":      "T:4",
		"share:7 G>10 measure G>3 measure":    "T:3",
		"keep.unread=false share:2":           "T:6",
		"share:5 letters:3 measure":           "T:3 %DLQ%G:0",
		"letters:4 share:5 letters:2 measure": "T:3 %DLQ%G:2",

		"keep.unread=false 10m keep.unread=true failover share:4":    "T:7",
		"foreign:9 %DLQ%H:1 share:5 %DLQ%H:1 measure":                "T:3 %DLQ%G:0 %DLQ%H:0",
		"keep.for=H 10m keep.unread=false keep.for=":                 "T:7",
		"G>10 H@10 share:7 T:1 G>8 measure 11m":                      "T:8",
		"H@10 share:7 G>10 %DLQ%I:2 measure I@10 measure":            "T:3 %DLQ%I:0",
		"H@10 share:4 G@10 %DLQ%I:5 measure I@10 measure":            "%DLQ%I:2",
		"G@10 H@10 G>0 share:4 G@5 share:20":                         "T:5",
		"share:7 keep.unread=false measure keep.unread=true measure": "T:3",
	}, (*fixture).kept)
}

func TestRetriesAndDeadLettersAreKeptWithTheirTopic(t *testing.T) {
	f := newFixture(t)
	f.play("%RETRY%G:1 %RETRY%G_T:1 %RETRY%G+T:1 %DLQ%G:1 %RETRY%G+U:1 %RETRY%I:1")
	check.Equal(t, "kept", f.kept(), "T:3 %RETRY%G:0 %RETRY%G_T:0 %RETRY%G+T:0 %DLQ%G:0")
}

func TestADeletedTopicIsSearchedFromItsFirstKeptMessage(t *testing.T) {
	f := newFixture(t)
	f.play("-G T:1 measure")
	start := check.Must(f.Store.Queues.Get("T", 0).At(3)).Phy
	want := state.LogRanges{{To: f.Store.Dispatched()}}
	f.play("-T")
	f.Commit(state.DeletedBefore("T", f.Store.Dispatched()))
	f.play("T:1 keep.unread=true measure -T") // A smaller namesake does not take its place.
	d := f.s.Deleted()
	check.Equal(t, "deleted", fmt.Sprint(len(d), d[0].Ranges, d[0].Start, d[0].Restoring),
		fmt.Sprint(1, want, start, false))
	f.Commit(state.RestoredPut("T", want))
	check.Equal(t, "restoring", f.s.Deleted()[0].Restoring, true)
}

func TestWhichTopicsAreRefused(t *testing.T) {
	playAll(t, map[string]string{
		"share:9":          "",
		"share:7":          "T",
		"G>10 share:7":     "",
		"kept share:4":     "T",
		"kept U:1 share:4": "T",
		"kept U:2 share:4": "TU",
		"kept share:9":     "",
		"keep.for=G kept keep.for=H letters:9 share:9": "",
		"letters:3 share:9":                            "T",
		"foreign:9 share:9":                            "",
		"kept foreign:9 share:9":                       "T",
		"keep.unread=false share:7":                    "",
	}, func(f *fixture) (refused string) {
		for _, name := range []string{"T", "U"} {
			send := kind.Send{Topic: f.Meta.Topic(name), Body: make([]byte, messageBytes/2)}
			if send.Topic != nil && f.s.Admit(&send) != nil {
				refused += name
			}
		}
		return refused
	})
}

func TestWhatAChangeThreatens(t *testing.T) {
	const plain = "keep.unread=false 2h "
	playAll(t, map[string]string{
		"expired:8 hours:1":                            "map[] 0",
		"U:2 T:1 expired:10 hours:1":                   "map[(none):2] 0",
		"U:2 T:1 expired:10 hours:1 hours:72":          "map[] 0",
		"expired:8 G>10":                               "map[] 0",
		"keep.unread=false":                            "map[] 0",
		"expired:8 keep.unread=false hours:1":          "map[G:5 H:1] 0",
		"expired:8 keep.unread=false 5h":               "map[G:5 H:1] 0",
		"expired:8 keep.unread=false keep.unread=true": "map[] 0",
		"expired:8 keep.for=H":                         "map[G:4] 0",
		"expired:8 keep.for=g keep.for=G":              "map[g:3] 0",
		"2h reserve.time=1":                            "map[] 1",
		plain + "reserve.time=3":                       "map[] 3",
		plain + "reserve.time=3 reserve.time=1":        "map[G:7 H:3] 0",
		plain + "reserve.time=1 10m":                   "map[G:7 H:3] 1",
	}, func(f *fixture) string { return fmt.Sprint(f.s.Threat().Counts, f.s.Retentions()(f.Meta.Topic("T"))) })
}

func TestARefusalNamesItsRemedy(t *testing.T) {
	playAll(t, map[string]string{
		"share:1":              "castor consumer unsubscribe G -topic T",
		"-G share:1":           "castor topic update T -keep-unread=false",
		"letters:9 share:1":    "castor deadletter resend or dismiss",
		"keep.for=G;H share:1": "castor topic update T -keep-for H",
	}, func(f *fixture) string {
		_, remedy, _ := strings.Cut(f.s.Admit(&kind.Send{Topic: f.Meta.Topic("T")}).Error(), "run ")
		return remedy
	})
}

func TestWhereANewGroupStarts(t *testing.T) {
	playAll(t, map[string]string{
		"G>10": "map[0:7]", "keep.unread=false": "map[0:3]", "keep.unread=false 10m": "map[]",
		"keep.for=H;billing measure 1h keep.for=H": "map[0:0]",
		"keep.for=billing measure":                 "map[0:0]",
	}, func(f *fixture) string { return fmt.Sprint(f.s.FirstKept("T")) })
}

func TestWhatAMeasurementReports(t *testing.T) {
	playAll(t, map[string]string{
		"share:20":                             "7+0 of G, pinned 7+0",
		"G>10 share:20":                        "3+0 of H, pinned 3+4",
		"G@10 H@10 G>0 share:8":                "6+4 of G, pinned 6+0",
		"letters:8 share:20":                   "15+0 of G, pinned 15+0",
		"foreign:8 share:20":                   "7+0 of G, pinned 15+0",
		"foreign:4 share:20 letters:4 measure": "11+0 of G, pinned 15+0",
		"-all share:20":                        "0+0 of , pinned 0+7",
		"G>5 share:20 -T measure":              "0+0 of , pinned 0+7",
	}, func(f *fixture) string {
		r := f.s.Reports()["T"]
		count := func(bytes *atomic.Int64) int64 { return (bytes.Load() + messageBytes/2) / messageBytes }
		return fmt.Sprintf("%d+%d of %s, pinned %d+%d",
			r.Messages, r.Unprotected, r.Behind, count(&f.s.Pins.Unread), count(&f.s.Pins.Released))
	})
}

func TestTheFirstOwedMessage(t *testing.T) {
	playAll(t, map[string]string{
		"G@9": "map[0:7]", "keep.for=H": "map[0:7]", "keep.for=H;new": "map[0:0]", "keep.unread=false 1h": "map[0:3]",
	}, func(f *fixture) string { return fmt.Sprint(f.s.FirstOwed("T")) })
}

func TestAThreatHasTheEarliestDeadline(t *testing.T) {
	f := newFixture(t)
	f.play("expired:8 keep.unread=false 2m hours:1")
	check.Equal(t, "from", f.s.Threat().From.UnixMilli(), brokertest.StartMs+grace.Time.Milliseconds())
	check.Equal(t, "of T", strings.HasSuffix(f.s.TopicWarning("T"), "5 of G, 1 of H"), true)
	check.Equal(t, "of another topic", f.s.TopicWarning("U"), "")
}

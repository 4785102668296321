package grace

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

type fixture struct {
	*brokertest.Broker
	t         *testing.T
	service   *Service
	threatens bool
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{Broker: brokertest.New(t, nil), t: t}
	f.Start()
	f.open()
	return f
}

func (f *fixture) open() {
	f.service = &Service{
		Settings: f.Config, Tables: f.Store.State, Journal: f.Journal,
		Clock: f.Clock, Log: f.Log, FS: f.FS, Dir: "/store",
	}
	f.service.Load()
	f.service.NoteSettings()
}

// play takes durations that pass, settings, and events of the replica.
func (f *fixture) play(script string) {
	for word := range strings.FieldsSeq(script) {
		key, value, _ := strings.Cut(word, "=")
		switch d, err := time.ParseDuration(word); {
		case err == nil:
			f.Clock.Advance(d)
		case key == "wipe":
			check.NoError(f.t, f.FS.RemoveAll("/store/"+fileName))
			f.open()
		case key == "restart":
			f.open()
		default:
			f.set(key, value)
		}
		f.service.Sweep(func(Change) bool { return f.threatens })
		f.PutGroup("Other") // All that was proposed is applied.
	}
}

func (f *fixture) set(key, value string) {
	names := map[string]string{"age": "fileReservedTime", "ratio": "diskSpaceCleanForciblyRatio", "at": "deleteWhen"}
	f.Configure(func(c *conf.Broker) {
		*c = *c.WithRetention(func(k conf.Key, present string) string {
			return map[bool]string{true: value, false: present}[k.Name == names[key]]
		})
	})
}

func (f *fixture) inForce() string {
	c, untilMs := f.service.InForce()
	left := time.Duration(max(untilMs-f.Clock.NowMs(), 0)) * time.Millisecond
	return fmt.Sprintf("%d %d [%s] %v", c.FileReservedTime, c.DiskSpaceCleanForciblyRatio, c.DeleteWhen, left)
}

func TestTheMildestRecentSettingDecides(t *testing.T) {
	for script, want := range map[string]string{
		"age=7 599s":                 "72 85 [04] 1s",
		"age=7 600s":                 "7 85 [04] 0s",
		"age=720":                    "720 85 [04] 0s",
		"age=7 age=72":               "72 85 [04] 0s",
		"age=7 4m age=24":            "72 85 [04] 6m0s",
		"age=7 4m age=1":             "72 85 [04] 10m0s",
		"age=7 4m age=1 6m":          "7 85 [04] 4m0s",
		"age=7 9m age=72 age=7 9m":   "72 85 [04] 1m0s",
		"age=7 4m ratio=9 6m":        "7 85 [04] 4m0s",
		"age=7 9m age=72 age=7":      "72 85 [04] 10m0s",
		"age=9 1m age=1":             "72 85 [04] 10m0s",
		"at=12":                      "72 85 [] 10m0s",
		"at=12 at=04":                "72 85 [04] 0s",
		"at=12 10m at=04":            "72 85 [] 10m0s",
		"ratio=9 4m restart":         "72 85 [04] 6m0s",
		"age=7 ratio=9 4m wipe":      "72 9 [04] 6m0s",
		"age=7 11m restart 1m age=6": "7 85 [04] 10m0s",
	} {
		f := newFixture(t)
		f.play(script)
		check.Equal(t, script, f.inForce(), want)
	}
}

func TestAnEditForARestartIsAChange(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		formerFileName: {
			`{"keepNs":360000000000000,"hours":16,"maxUsed":75,"cleanForced":88,"force":true}`, "100 88 [04] 10m0s",
		},
		fileName: {`{"settings":{"diskSpaceCleanForciblyRatio":"87"}}`, "72 87 [04] 10m0s"},
	} {
		for text, want := range map[string]string{c.text: c.want, c.text[1:]: "72 85 [04] 0s"} {
			f := newFixture(t)
			check.NoError(t, f.FS.RemoveAll("/store/"+fileName))
			check.NoError(t, f.FS.WriteFileAtomic("/store/"+name, []byte(text)))
			f.open()
			check.Equal(t, text, f.inForce(), want)
		}
	}
}

func TestADamagedFileIsNotBelieved(t *testing.T) {
	f := newFixture(t)
	text := check.Must(f.FS.ReadFile("/store/" + fileName))
	damaged := strings.Replace(string(text), `"72"`, `"92"`, 1)
	check.Equal(t, "the file is changed", damaged != string(text), true)
	check.NoError(t, f.FS.WriteFileAtomic("/store/"+fileName, []byte(damaged)))
	f.open()
	check.Equal(t, "the settings", f.inForce(), "72 85 [04] 0s")
}

func TestAChangeStaysUntilItsMessagesAreGone(t *testing.T) {
	f := newFixture(t)
	f.threatens = true
	f.play("age=7 ratio=9 5h restart")
	check.Equal(t, "changes", fmt.Sprint(len(f.service.Changes()), len(f.service.Waiting())), "2 0")
	check.Equal(t, "the deadline", f.service.Deadline(f.service.Changes()[0]).UnixMilli(), brokertest.StartMs+600_000)
	f.threatens = false
	f.play("1s")
	f.open()
	check.Equal(t, "changes", len(f.service.Changes()), 0)
}

func topicWith(attributes string) *body.TopicConfig {
	t := &body.TopicConfig{TopicName: "T", Attributes: map[string]string{}}
	for word := range strings.FieldsSeq(attributes) {
		key, value, _ := strings.Cut(word, "=")
		t.Attributes[key] = value
	}
	return t
}

func TestWhichChangesOfATopicWait(t *testing.T) {
	for _, c := range []struct {
		old, next, formers string
		hours              int64
	}{
		{"", "keep.unread=true", "", 0},
		{"keep.unread=true", "", "*", 0},
		{"keep.unread=true", "keep.unread=true keep.for=a", "*", 0},
		{"keep.for=a", "keep.for=b;a", "", 0},
		{"keep.for=a;b", "keep.for=a", "a;b", 0},
		{"keep.for=a", "keep.for=a keep.unread=false", "a", 0},
		{"keep.for=a", "keep.unread=true", "a", 0},
		{"", "reserve.time=5", "0", 0},
		{"reserve.time=9", "reserve.time=5", "9", 9},
		{"reserve.time=5", "reserve.time=9", "", 9},
		{"reserve.time=9", "reserve.time=-1", "9", 0},
		{"lite.topic.expiration=9 reserve.time=2", "lite.topic.expiration=5 reserve.time=2", "9", 2},
		{"lite.topic.expiration=9", "", "", 0},
	} {
		f := newFixture(t)
		rows := f.service.NoteTopic(topicWith(c.old), topicWith(c.next))
		check.Equal(t, fmt.Sprint(c, " is logged"), len(rows) > 0, c.formers != "")
		f.Commit(rows...)
		f.open()
		formers := ""
		for _, change := range f.service.Waiting() {
			formers += change.Former
		}
		check.Equal(t, fmt.Sprint(c), formers, c.formers)
		check.Equal(t, fmt.Sprint(c), Lifetime(topicWith(c.next), schema.Reserve, f.service.Waiting()), c.hours)
	}
	check.Equal(t, "beside another topic's change",
		Lifetime(topicWith("reserve.time=5"), schema.Reserve, []Change{{schema.Reserve, "U", "9", 0}}), 5)
}

func TestOrdersShareAHoldOnlyIfItCoversThem(t *testing.T) {
	from := func(offset int64) map[int32]int64 { return map[int32]int64{0: offset} }
	for _, c := range []struct {
		script string
		second KeptOffsets
		want   int
	}{
		{"10s", KeptOffsets{Topic: "T", From: from(6)}, 1},
		{"11s", KeptOffsets{Topic: "T", From: from(6)}, 2},
		{"", KeptOffsets{Topic: "T", From: from(4)}, 2},
		{"", KeptOffsets{Topic: "U", From: from(6)}, 2},
		{"", KeptOffsets{Topic: "T", From: from(6), Ranges: state.LogRanges{{From: 1, To: 2}}}, 2},
	} {
		f := newFixture(t)
		f.Commit(f.service.NoteKeptOffsets(KeptOffsets{Topic: "T", From: from(5), At: 1})...)
		f.play(c.script)
		f.Commit(f.service.NoteKeptOffsets(c.second)...)
		check.Equal(t, fmt.Sprint(c), len(KeptOffsetsIn(f.service.Waiting())), c.want)
	}
}

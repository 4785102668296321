package settings

import (
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/confmark"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/state"
)

// TestWhatCountsAsAnEdit follows the key a from a start with a=1. A step is a command (!2), or a start with a line
// (2), the mark of a value (2*2), and a value from the environment (2*2/3).
func TestWhatCountsAsAnEdit(t *testing.T) {
	for _, tt := range []struct{ name, steps, want string }{
		{"an unchanged file", "1", ""},
		{"an edit", "2 2", "a=2"},
		{"an edit that is undone", "2 3 1", ""},
		{"a written value", "!2 2*2", ""},
		{"a written value that the store has not seen", "2*2", ""},
		{"an older written value", "!2 !3 2*2", ""},
		{"a new copy of the original", "!2 2*2 1", ""},
		{"the original value by hand", "!2 1*2", "a=1"},
		{"a new file with the written value", "!2 2", "a=2"},
		{"a mark that could not be removed", "1*2", ""},
		{"a written value under the environment", "!2 2*2/1", ""},
		{"an edit under the environment", "!2 3*2/1", ""},
		{"an environment that has followed a command", "!2 2*2/2 !3 3*3/2", ""},
		{"an environment that goes back", "!2 2*2/2 2*2/1", "a=1"},
	} {
		m := localState{}.next(file{values: of("a=1")})
		for step := range strings.FieldsSeq(tt.steps) {
			if value, ok := strings.CutPrefix(step, "!"); ok {
				m.Written, m.Marked = values{"a": value}, values{"a": value}
				continue
			}
			step, value, overridden := strings.Cut(step, "/")
			line, mark, marked := strings.Cut(step, "*")
			if !overridden {
				value = line
			}
			content := []byte("a=" + line)
			if marked {
				content = confmark.Mend(content, values{"a": mark}, 1)
			}
			m = m.next(fileOf(values{"a": value}, content))
		}
		check.Equal(t, tt.name, text(m.Pending.values()), tt.want)
	}
}

func TestMemoryOfTheLastReleaseIsRead(t *testing.T) {
	last, ok := decodeLocalState(withChecksum([]byte(`{"file":{"a":"1","b":"1","c":"1","d":"2","e":"1"},` +
		`"written":{"a":"2","b":"3","c":"2"},"replaced":{"b":"2"},"edits":{"d":"2"}}`)))
	check.Equal(t, "decoded", ok, true)
	next := last.next(file{values: of("a=2 b=2 c=1 d=2 e=2 new=1")})
	check.Equal(t, "edits", text(next.Pending.values()), "d=2 e=2")
	check.Equal(t, "written", text(next.Written), "a=2 b=2")
	check.Equal(t, "edits that the last release would propose", text(next.Edits), "")
}

type oldStore struct{}

func (oldStore) Dispatched() int64   { return 7 }
func (oldStore) Level() format.Level { return format.Current }

func TestStartMarksWhatTheLastReleaseWrote(t *testing.T) {
	cfg, disk := &conf.Broker{}, vfs.OS{}
	cfg.BrokerConfigPath = t.TempDir() + "/broker.conf"
	const lines = "a=2\nb=2\n"
	check.NoError(t, disk.WriteFileAtomic(cfg.BrokerConfigPath, []byte(lines)))
	s := &Service{log: zap.NewNop(), file: fileOf(of("a=2 b=2"), []byte(lines))}
	s.local = localState{File: of("a=1 b=2"), Written: of("a=2")}.next(s.file)
	s.deps = Deps{
		Config: func() *conf.Broker { return cfg }, Store: oldStore{}, Tables: &state.Tables{}, FS: disk,
		Pins: &pins.Board{}, Impose: func(map[string]string) error { return nil },
	}
	s.mendMarksLocked()
	check.Equal(t, "marked", text(fileOf(nil, check.Must(disk.ReadFile(cfg.BrokerConfigPath))).marked()), "a=2")
}

// A key that nobody has judged is dangerous in both directions. This test names all that are so in neither.
func TestEveryKeyHasADangerousDirection(t *testing.T) {
	var free []string
	for _, key := range valuesOf(conf.Default[conf.Broker]()).keys() {
		var changes, harmless int
		for _, pair := range [][2]string{{"1", "2"}, {"false", "true"}, {"ASYNC_FLUSH", "SYNC_FLUSH"}} {
			for i := range 2 {
				changes++
				if isHarmless(key, pair[i], pair[1-i]) {
					harmless++
				}
			}
		}
		if harmless == changes {
			free = append(free, key)
			continue
		}
		if harmless > 1 || harmless > 0 && (isProtection(key) || isAckRule(key)) {
			t.Errorf("%s has %d harmless changes", key, harmless)
		}
	}
	check.Equal(t, "keys", strings.Join(free, " "), "enableLmqStats shortPollingTimeMills slaveReadEnable traceOn")
}

func TestHarmlessEdits(t *testing.T) {
	rows := of("fileReservedTime=0 maxMessageSize=9 popPollingSize=0 deleteWhen=04 keyOfALaterRelease=1")
	edited := of("fileReservedTime=1 maxMessageSize=8 popPollingSize=1 deleteWhen=05 keyOfALaterRelease=2 traceOn=true")
	check.Equal(t, "harmless", text(edited.harmless(rows)), "fileReservedTime=1")
}

func TestEditWithoutARowLeavesTheFormerValueInForce(t *testing.T) {
	s := &Service{replicated: true}
	s.local.Pending = edits{"fileReservedTime": {Value: "1", Before: "72"}}
	check.Equal(t, "wanted", text(s.wantedLocked()), "fileReservedTime=72")
}

func TestMajority(t *testing.T) {
	check.Equal(t, "of one", text(majority([]values{of("a=1")})), "a=1")
	check.Equal(t, "of two", text(majority([]values{of("a=1 b=1 c=1"), of("a=1 b=2")})), "a=1")
	check.Equal(t, "of three", text(majority([]values{nil, of("a=1 b=1"), of("a=1")})), "a=1")
}

// The rows that it remembers may be old, and a master of release 0.4.0 logs whatever it is sent.
func TestReplicaOffersNoEditBeforeItHasHeardOfItsMaster(t *testing.T) {
	s := &Service{replicated: true}
	s.local.Rows = of("fileReservedTime=72 deleteWhen=04")
	s.local.Pending = edits{"fileReservedTime": {Value: "100"}, "deleteWhen": {Value: "05"}}
	for stale, want := range map[bool][2]string{true: {}, false: {"fileReservedTime=100", "deleteWhen=05"}} {
		s.stale.Store(stale)
		check.Equal(t, "proposals and votes", [2]string{text(s.ownEdits()), text(s.votes())}, want)
	}
}

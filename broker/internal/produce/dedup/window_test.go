package dedup

import (
	"bytes"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/logsim"
	"github.com/castor-mq/castor/message"
)

const startMs = 1_800_000_000_000

// replica is a window that applies records as they are stored.
type replica struct {
	*Window
	t      *testing.T
	clock  *clock.Manual
	logEnd int64
	sealed bool
}

func newReplica(t *testing.T, capacity int) *replica {
	r := &replica{Window: NewWindow(), t: t, clock: clock.NewManual(time.UnixMilli(startMs))}
	r.capacity = capacity
	r.start(r.clock)
	return r
}

func (r *replica) store(topic, unique string, windowSeconds, storedMs int64) {
	d := message.Draft{
		Topic: topic, BornHost: logsim.Host, StoreHost: logsim.Host, PreparedOffset: 1<<62 + windowSeconds,
		Properties: message.AppendProp(nil, message.PropUniqueKey, unique),
	}
	var v message.View
	err := d.Prepare()
	if r.sealed {
		d.Seal()
	}
	if err != nil || v.Parse(d.Encode(nil, 7, r.logEnd, storedMs)) != nil {
		r.t.Fatal("the record is malformed")
	}
	if _, err := r.Apply(r.logEnd, &v); err != nil {
		r.t.Fatal(err)
	}
	r.logEnd += int64(d.Size())
}

func (r *replica) has(topic, unique string, wallMs int64) bool {
	_, found := r.find(keyOf([]byte(topic), []byte(unique)), wallMs)
	return found
}

func TestExpiredKeysDoNotEvictLiveOnes(t *testing.T) {
	for name, storeTimeRuns := range map[string]int64{"steady clock": 1, "clock set back": 0} {
		r := newReplica(t, 11) // There is room for exactly the live keys.
		r.store("payments", "p", 3600, startMs)
		for second := int64(1); second <= 3600; second++ {
			r.clock.Advance(time.Second)
			nowMs := startMs + 1000*second*storeTimeRuns
			r.store("clicks", strconv.FormatInt(second, 10), 10, nowMs)
			if r.has("payments", "p", nowMs) != (second < 3600) || r.evicted > 0 {
				t.Fatalf("%s: the window is wrong after %d s, with %d evictions", name, second, r.evicted)
			}
		}
	}
}

func TestAFullWindowEvictsItsOldestKey(t *testing.T) {
	r := newReplica(t, 2)
	r.store("long", "old", 3600, startMs)
	r.store("short", "a", 10, startMs)
	r.store("short", "b", 10, startMs)
	if r.has("long", "old", startMs) || !r.has("short", "a", startMs) || r.evicted != 1 {
		t.Errorf("the wrong keys are left after %d evictions", r.evicted)
	}
}

func TestWindowKeepsItsLengthOnAMasterWhoseClockIsBehind(t *testing.T) {
	const wallMs = startMs - 8*3_600_000
	r := newReplica(t, 10)
	r.store("T", "inherited", 60, startMs)
	r.clock.Advance(20 * time.Second)
	r.beginTerm()
	r.store("T", "own", 60, startMs)
	for second := 21; second <= 90; second++ {
		r.clock.Advance(time.Second)
		if r.has("T", "inherited", wallMs) != (second < 60) || r.has("T", "own", wallMs) != (second < 80) {
			t.Fatalf("the window is wrong after %d s", second)
		}
	}
}

func TestASnapshotIsNotAgedByTheTimeThatStoreTimesStoodStill(t *testing.T) {
	r := newReplica(t, 10)
	r.store("T", "a", 60, startMs)
	r.clock.Advance(time.Hour)
	r.store("T", "b", 60, startMs)
	if err := r.Decode(r.Encode(nil)); err != nil || !r.has("T", "b", startMs) {
		t.Errorf("a fresh key is missing; error %v", err)
	}
}

func TestCheckpointHasAnswersOnlyFromLevel4On(t *testing.T) {
	r := newReplica(t, 10)
	r.store("T", "old", 60, startMs)
	if data := r.Encode(nil); data[0] != 1 || len(data) != 41 {
		t.Errorf("earlier releases cannot read %x", data)
	}
	r.sealed = true
	at := r.logEnd
	r.store("T", "new", 60, startMs)
	if err := r.Decode(r.Encode(nil)); err != nil || !r.has("T", "old", startMs) {
		t.Fatalf("a key is missing; error %v", err)
	}
	want := Original{Phy: at, QueueOffset: 7, StoreHost: logsim.Host}
	if got := r.original(keyOf([]byte("T"), []byte("new")), at); got == nil || *got != want {
		t.Errorf("the answer is %+v, want %+v", got, want)
	}
	if got := r.original(keyOf([]byte("T"), []byte("old")), 0); got != nil {
		t.Errorf("the answer %+v was not saved", got)
	}
}

func TestFullWindowsAgreeWhateverTheirClocksAndRestarts(t *testing.T) {
	prompt, late := newReplica(t, 20), newReplica(t, 20)
	prompt.sealed, late.sealed = true, true
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range int64(500) {
		topic := rng.Int64N(3)
		unique := strconv.Itoa(rng.IntN(100))
		late.clock.Advance(time.Duration(rng.IntN(3)) * time.Second)
		for _, r := range []*replica{prompt, late} {
			r.store(strconv.FormatInt(topic, 10), unique, 1+5*topic, startMs+100*i)
		}
		data := late.Encode(nil)
		if !bytes.Equal(prompt.Encode(nil), data) {
			t.Fatalf("the checkpoints differ after %d records", i+1)
		}
		if i%50 == 0 && late.Decode(data) != nil {
			t.Fatal("the checkpoint is malformed")
		}
	}
}

package dedup

import (
	"bytes"
	"fmt"
	"strconv"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/logsim"
	"github.com/castor-mq/castor/message"
)

const (
	windowMs = 2000
	testMark = 1<<62 + windowMs/1000
)

// send stores a message unless it is a duplicate, and checks the answer.
func send(g *logsim.Group[*Window], unique string) (duplicate bool) {
	k, sentMs := keyOf([]byte("T"), []byte(unique)), g.NowMs
	offset, duplicate := g.Master().find(k, sentMs)
	if !duplicate {
		offset = g.Append(message.Draft{
			Topic: "T", Body: []byte(unique), PreparedOffset: testMark,
			Properties: message.AppendProp(nil, message.PropUniqueKey, unique),
		}).PhyOffset()
		g.Master().appended(newEntry(k, offset, sentMs, windowMs/1000))
	}
	g.Await(func() {
		if v := g.At(offset); v == nil || string(v.Body()) != unique || sentMs-v.StoreTimestamp() >= windowMs {
			g.Fail(fmt.Errorf("message %s was acknowledged at %d, which holds no recent copy", unique, offset))
		}
	})
	return duplicate
}

func simulate(seed uint64) error {
	g := logsim.New(seed, NewWindow, (*Window).beginTerm)
	for step := range 400 {
		send(g, strconv.Itoa(step/8+g.Rand.IntN(10)))
		g.Step()
	}
	g.Settle()
	storedMs := map[string]int64{}
	for _, v := range g.Confirmed() {
		if last, ok := storedMs[string(v.Body())]; ok && v.StoreTimestamp()-last < windowMs {
			g.Fail(fmt.Errorf("message %s was stored twice within the window", v.Body()))
		}
		storedMs[string(v.Body())] = v.StoreTimestamp()
	}
	return g.Err
}

func TestSimulation(t *testing.T) { logsim.Run(t, simulate) }

func TestWindowIsBounded(t *testing.T) {
	g := logsim.New(0, func() *Window {
		w := NewWindow()
		w.capacity = 3
		return w
	}, nil)
	for i := range 5 {
		send(g, strconv.Itoa(i))
	}
	g.Settle()
	if w := g.Master(); g.Err != nil || len(w.index) != 3 || len(w.pending) != 0 || w.evicted != 2 {
		t.Errorf("%d keys, %d pending, %d evicted, error %v", len(w.index), len(w.pending), w.evicted, g.Err)
	}
	if !send(g, "2") || send(g, "1") {
		t.Error("the window does not hold the newest keys")
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(bytes.Repeat([]byte{encodingVersion}, 1+2*rowSize(encodingVersion)))
	f.Add(bytes.Repeat([]byte{versionWithAnswers}, 1+2*rowSize(versionWithAnswers)))
	f.Fuzz(func(t *testing.T, data []byte) {
		w := NewWindow()
		if w.Decode(data) != nil || len(data) <= 1 {
			return
		}
		if data[0] == versionWithAnswers { // Answers that are not marked as saved are left out.
			data = w.Encode(nil)
		}
		if w.Decode(data) != nil || !bytes.Equal(w.Encode(nil), data) {
			t.Error("the window does not survive a round trip")
		}
	})
}

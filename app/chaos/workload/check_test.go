package workload

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

func at(second int) Request {
	begin := time.Unix(int64(second), 0)
	return Request{Span: Span{begin, begin.Add(time.Millisecond)}, Addr: "master"}
}

// failed returns a request that was refused with a code, or got no answer if that is 0.
func failed(second int, c code.Response) Request {
	r := at(second)
	r.Err, r.Code = context.DeadlineExceeded, c
	return r
}

func delivery(c Consumer, second int, offset int64) Delivery {
	return Delivery{Request: at(second), Place: Place{"t", 0, offset}, Consumer: c, Consumed: true, rank: offset}
}

// sound returns a history in which two messages have reached Prompt and then Orderly.
func sound() (h *History, first, second *Message) {
	l := &FlowLog{Flow: Flow{Name: "t", Consumers: []Consumer{Prompt, Orderly}}.withDefaults()}
	for n := range 2 {
		l.Messages = append(l.Messages, &Message{
			Flow: &l.Flow, Number: n, Created: at(2 * n).Begin,
			Sends:      []Send{{Request: at(2*n + 1), StoreHost: "master", Offset: int64(n)}},
			Deliveries: []Delivery{delivery(Prompt, 10+n, int64(n)), delivery(Orderly, 20+n, int64(n))},
		})
	}
	return &History{FlowLogs: []*FlowLog{l}, Accesses: map[Slot][]Access{}}, l.Messages[0], l.Messages[1]
}

func TestCheck(t *testing.T) {
	var h *History
	var a, b *Message
	f := func(name string, change func(), want ...Promise) {
		h, a, b = sound()
		change()
		var got []Promise
		for _, breach := range h.Check(at(100).Begin, nil).Breaches {
			got = append(got, breach.Promise)
		}
		if !slices.Equal(slices.Compact(got), want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	again := func(c Consumer, offset int64) { a.Deliveries = append(a.Deliveries, delivery(c, 30, offset)) }
	repeated := func(c code.Response) { a.Sends = []Send{{Request: failed(0, c)}, a.Sends[0]} }
	f("nothing", func() { h.AllWell = true })
	f("one group misses", func() { a.Deliveries = a.Deliveries[1:] }, Delivered)
	f("a retry is missing", func() { a.Deliveries[0].Consumed = false }, Delivered)
	behind := func() { a.Deliveries, a.Flow.Lag = nil, time.Hour }
	f("within the lag", behind)
	f("the lag has ended", func() { behind(); h.forget(at(50).Begin); h.stopped = true }, Delivered)
	f("not yet due", func() { a.Deliveries, a.Delay = nil, time.Hour })
	f("unanswered and unseen", func() { a.Sends[0].Request, a.Deliveries = failed(1, 0), nil })
	f("unanswered, seen by one",
		func() { a.Sends[0].Request, a.Deliveries = failed(1, 0), a.Deliveries[1:] }, Delivered)
	f("a false status", func() { a.Deliveries, h.AllWell = nil, true }, Delivered, StatusIsTrue)
	f("altered", func() { a.Deliveries[0].Altered = true }, Intact)
	f("a stray", func() { h.FlowLogs[0].strays = a.Deliveries }, Intact)
	f("an offset is given twice", func() { b.Sends[0].Offset = 0 }, KeepsOffset)
	f("overtaken", func() { a.Deliveries[1].rank = 2 }, InOrder)
	f("concurrent sends", func() { a.Deliveries[1].rank, b.Created = 2, a.Created })
	f("read again", func() { again(Prompt, 0) })
	f("stored twice", func() { again(Prompt, 2) }, Once, NotLate)
	f("an unanswered attempt is late", func() { repeated(0); again(Prompt, 2) })
	f("a refused attempt is late", func() { repeated(code.ServiceNotAvailable); again(Prompt, 2) }, NotLate)
	f("not deduplicated", func() { a.Flow.Kind = Deduplicated; repeated(0); again(Prompt, 2) }, Once)
	f("early", func() { a.Delay = time.Minute }, NotEarly)
	f("rolled back", func() { a.fate = withdrawn }, Withheld)
	f("refused", func() { a.Sends[0].Request = failed(1, code.SystemBusy) }, Withheld)
	f("invalid", func() { a.Flow.Kind = Invalid }, Withheld)
	f("the topic is gone", func() { repeated(code.TopicNotExist) }, SettingHolds)
	f("back after an ack", func() { a.Deliveries[1].Ack = at(20); again(Orderly, 0) }, AckHolds)
	f("back too soon", func() { a.Deliveries[1].hiddenUntil = at(31).Begin; again(Orderly, 0) }, Hidden)
	f("not blocked", func() { a.Deliveries[1].Consumed = false; again(Orderly, 0) }, Blocks)

	byKey := func(c Consumer, change func(former, next *Delivery)) func() {
		return func() {
			a.Flow.Consumers, b.Number = []Consumer{c}, keysPerQueue
			a.Deliveries, b.Deliveries = []Delivery{delivery(c, 20, 0)}, []Delivery{delivery(c, 22, 1)}
			a.Deliveries[0].consumedAt = at(21).Begin
			change(&a.Deliveries[0], &b.Deliveries[0])
		}
	}
	early := func(_, next *Delivery) { next.Request = at(19) }
	together := func(former, next *Delivery) { next.Request = former.Request }
	f("a key waits", byKey(Keyed, func(_, _ *Delivery) {}))
	f("a key does not wait", byKey(Switching, early), KeyWaits)
	f("another key passes", func() { byKey(Keyed, early)(); b.Number = 1 })
	f("a batch has a key twice", byKey(Keyed, together), KeyWaits)
	f("a batch by queue has a key twice", byKey(Switching, together))
	f("a pop overlaps a late ack", byKey(Keyed, func(former, _ *Delivery) { former.Ack = at(30); again(Keyed, 0) }))
	lateMember := func(joined int) func() {
		return func() { a.Flow.Consumers, h.FlowLogs[0].lateJoined = []Consumer{LateMember}, at(joined).Begin }
	}
	f("sent before the join", lateMember(3))
	f("sent after the join", lateMember(1), Delivered)

	reads := func(first Request, version int) func() {
		return func() { h.Accesses[Slot{}] = []Access{{first, true, 1}, {at(2), true, 2}, {at(3), false, version}} }
	}
	f("a setting holds", reads(at(1), 2))
	f("a setting goes back", reads(at(1), 1), SettingHolds)
	f("a setting is gone", reads(failed(1, 0), 0), SettingHolds)
	f("a setting is invented", reads(at(1), 3), SettingHolds)
	f("an unanswered write is late", reads(failed(1, 0), 1))
	f("a refused write is late", reads(failed(1, code.ServiceNotAvailable), 1), NotLate)
	f("an old write is remembered", func() { reads(at(1), 1)(); h.forget(at(50).Begin) }, SettingHolds)
}

func TestReportedLossMustShowInStatus(t *testing.T) {
	h, a, _ := sound()
	a.Deliveries = nil
	excuse := func(b Breach) Exemption { return map[Promise]Exemption{Delivered: Reported}[b.Promise] }
	for _, h.AllWell = range []bool{false, true} {
		if err := h.Check(at(100).Begin, excuse).Err(); (err != nil) != h.AllWell {
			t.Errorf("all is well: %t, and the verdict is %v", h.AllWell, err)
		}
	}
}

func TestExemptionsAreInTheManual(t *testing.T) {
	page, pageErr := os.ReadFile("../../../docs/develop/guarantees.md")
	upgrading, upgradingErr := os.ReadFile("../../../docs/operate/upgrading.md")
	file, err := parser.ParseFile(token.NewFileSet(), "promise.go", nil, 0)
	if pageErr != nil || upgradingErr != nil || err != nil {
		t.Fatal(pageErr, upgradingErr, err)
	}
	manual, count := strings.Join(strings.Fields(string(page)+string(upgrading)), " "), 0
	for node := range ast.Preorder(file) {
		spec, ok := node.(*ast.ValueSpec)
		if !ok || fmt.Sprint(spec.Type) != "Exemption" {
			continue
		}
		var sentence string
		for part := range ast.Preorder(spec.Values[0]) {
			if literal, ok := part.(*ast.BasicLit); ok {
				sentence += strings.Trim(literal.Value, `"`)
			}
		}
		count++
		if !strings.Contains(manual, sentence) {
			t.Errorf("the manual lacks %s: %q", spec.Names[0], sentence)
		}
	}
	if count == 0 {
		t.Error("found no exemption")
	}
}

func TestLossDoesNotCoverALaterAcknowledgement(t *testing.T) {
	h, a, _ := sound()
	a.Sends, a.Deliveries = append(a.Sends, Send{Request: at(50)}), nil
	if got := h.Check(at(100).Begin, nil).Breaches[0].Span; got != at(50).Span {
		t.Errorf("the promise rests on %v", got)
	}
}

func TestUnserved(t *testing.T) {
	h, a, _ := sound()
	refused := failed(1, code.NoPermission)
	a.Sends = slices.Repeat([]Send{{Request: refused}}, 3)
	h.Accesses[Slot{"s", 0}] = slices.Repeat([]Access{{refused, true, 1}}, 6)
	if got := fmt.Sprint(h.Unserved()); !strings.Contains(got, "workload t") || !strings.Contains(got, "setting s") {
		t.Errorf("got %s", got)
	}
}

func TestGivenUpTimerLeavesTheAccountToAnExpiredOne(t *testing.T) {
	h, givenUp, expired := sound()
	h.FlowLogs[0].Kind = Timer
	h.FlowLogs[0].Consumers = []Consumer{Prompt}
	givenUp.Deliveries = nil
	expired.Deliveries = nil
	h.Account = []Miss{{Miss: adminext.Miss{Group: string(Prompt), Topic: "t", Count: 1}}}
	excuse := func(b Breach) Exemption { return map[*Message]Exemption{givenUp: Reported}[b.Message] }
	if err := h.Check(at(100).Begin, excuse).Err(); err != nil {
		t.Error(err)
	}
}

func TestTheAccountExplainsAsManyLiteMessagesAsItCounts(t *testing.T) {
	for count, want := range []int{2, 1, 0} {
		h, a, b := sound()
		h.FlowLogs[0].Kind = Lite
		h.FlowLogs[0].Consumers = []Consumer{Prompt}
		a.Deliveries[0].Consumed, b.Deliveries[0].Consumed = false, false
		h.Account = []Miss{{Miss: adminext.Miss{Group: string(Prompt), Topic: "t", QueueID: -1, Count: int64(count)}}}
		if got := h.Check(at(100).Begin, nil).Count(Delivered); got != want {
			t.Errorf("%d are counted: got %d breaches, want %d", count, got, want)
		}
	}
}

func TestRetentionExcusesNoKeptMessage(t *testing.T) {
	for exemption, wantIfKept := range map[Exemption]int{Missed: 1, Expired: 1, CopiesLost: 0} {
		for kept, want := range map[bool]int{false: 0, true: wantIfKept} {
			h, a, _ := sound()
			a.Flow.Kept = kept
			a.Deliveries = a.Deliveries[1:]
			excuse := func(Breach) Exemption { return exemption }
			if exemption == Missed {
				h.Account = []Miss{{Miss: adminext.Miss{Group: string(Prompt), Topic: "t", End: 1, Count: 1}}}
				excuse = nil
			}
			if got := h.Check(at(100).Begin, excuse).Count(Delivered); got != want {
				t.Errorf("kept: %t, %q: got %d breaches, want %d", kept, exemption, got, want)
			}
		}
	}
}

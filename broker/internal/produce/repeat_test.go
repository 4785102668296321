package produce

import (
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
)

func repeated(r *request) { r.Repeated = true }

func TestMarkedRepetitionGetsTheFirstResultOnAnyTopic(t *testing.T) {
	for _, c := range []struct {
		properties string
		edit       func(*request)
	}{
		{"a=b", to("T", 1)}, {"", to("T", -1)}, {"DELAY=3", to("T", 1)}, {"TIMER_DELAY_SEC=9", to("T", 1)},
		{"TRAN_MSG=true PGROUP=P", to("T", 1)}, {"_SYS_MSG_PRIORITY_=2", to("T", -1)},
		{"", batchOf("UNIQ_KEY=a", "UNIQ_KEY=b", "UNIQ_KEY=a")},
	} {
		for _, isConfirmed := range []bool{false, true} {
			f := newFixture(t)
			if !isConfirmed {
				f.Hold()
			}
			first := f.begin(single("UNIQ_KEY=k "+c.properties, c.edit))
			f.Clock.Advance(time.Second)
			again := f.begin(single("UNIQ_KEY=k "+c.properties, c.edit, repeated))
			if !isConfirmed {
				check.Equal(t, "answered before the confirmation", again.Completed(), false)
			}
			f.Release()
			want := check.Must(first.Wait(t))
			want.Searched = true
			check.Equal(t, "the answer with "+c.properties, check.Must(again.Wait(t)), want)
		}
	}
}

func TestFirstAttemptThatArrivesAfterItsRepetitionIsNotStored(t *testing.T) {
	f := newFixture(t)
	want, _ := f.send(single("UNIQ_KEY=k", repeated))
	f.Clock.Advance(time.Minute)
	late, _ := f.send(single("UNIQ_KEY=k"))
	check.Equal(t, "the id of the late attempt", late.MsgID, want.MsgID)
}

func TestRepetitionThatOvertakesASendJustBeforeItsAppendIsFound(t *testing.T) {
	f := newFixture(t)
	var want brokerapi.SendResult
	f.Journal.Redirect(beforeAppend{func() { want, _ = f.send(single("UNIQ_KEY=k", repeated)) }, new(bool)})
	late, _ := f.send(single("UNIQ_KEY=k"))
	check.Equal(t, "the id of the late attempt", late.MsgID, want.MsgID)
}

// beforeAppend calls f once, when a send has passed all checks.
type beforeAppend struct {
	f      func()
	isUsed *bool
}

func (b beforeAppend) Concerns(*message.Draft) bool { return !*b.isUsed }

func (b beforeAppend) Append(_ []commitlog.Entry, write func() error) error {
	*b.isUsed = true
	b.f()
	return write()
}

func TestRepetitionIsNotTakenForAnotherSend(t *testing.T) {
	for name, edit := range map[string]func(*request){
		"a client's retry":    func(r *request) { r.BornTimestamp++ },
		"another queue":       to("T", 2),
		"another topic":       to("U", 1),
		"another body":        func(r *request) { r.Body = []byte("other") },
		"another tag":         func(r *request) { r.Properties = props("UNIQ_KEY=k TAGS=b") },
		"another key":         func(r *request) { r.Properties = props("UNIQ_KEY=l TAGS=a") },
		"no key":              func(r *request) { r.Properties = props("TAGS=a") },
		"a half message":      func(r *request) { r.Properties = props("UNIQ_KEY=k TAGS=a TRAN_MSG=true PGROUP=P") },
		"a send with no mark": func(r *request) { r.Repeated = false },
	} {
		f := newFixture(t)
		f.PutTopic("U", 4)
		first, _ := f.send(single("UNIQ_KEY=k TAGS=a"))
		second, _ := f.send(single("UNIQ_KEY=k TAGS=a", repeated, edit))
		check.Equal(t, name+" is stored", second.MsgID != first.MsgID, true)
	}
}

// A crash can keep the first messages of a batch.
func TestRepeatedBatchStoresWhatIsMissing(t *testing.T) {
	f := newFixture(t)
	first, _ := f.send(single("", batchOf("UNIQ_KEY=a")))
	again, _ := f.send(single("", batchOf("UNIQ_KEY=a", "UNIQ_KEY=b"), repeated))
	check.Equal(t, "the first message is the earlier one", strings.HasPrefix(again.MsgID, first.MsgID+","), true)
	check.Equal(t, "messages", f.Store.Queues.Get("T", 1).Max(), 2)
}

func TestAKeyPrefixGetsNoMessageRefused(t *testing.T) {
	f := newFixture(t)
	longest := "a=" + strings.Repeat("x", message.MaxProperties-3)
	f.send(single("", batchOf(longest), func(r *request) { r.KeyPrefix = 1 }))
}

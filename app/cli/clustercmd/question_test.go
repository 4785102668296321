package clustercmd

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// person says yes to as many questions as there are functions, and first calls that of the
// question.
type person struct {
	meanwhile []func()
	typed     strings.Reader
}

func (p *person) Read(b []byte) (int, error) {
	if p.typed.Len() == 0 {
		if len(p.meanwhile) == 0 {
			return 0, io.EOF
		}
		p.meanwhile[0]()
		p.meanwhile = p.meanwhile[1:]
		p.typed.Reset("y\n")
	}
	return p.typed.Read(b)
}

// answer runs a command for a person, who must use up the answers. It returns what was printed.
func (d *daily) answer(line string, wantExit int, meanwhile ...func()) string {
	d.t.Helper()
	var out output
	p := &person{meanwhile: meanwhile}
	env := d.toolEnv(p, &out, &out)
	env.Attended = true
	exit := (&cli.Command{Name: "castor", Sub: Commands(env)}).Main(d.t.Context(), strings.Fields(line), &out, &out)
	if exit != wantExit || len(p.meanwhile) > 0 {
		d.t.Errorf("%s: exit code %d with %d answers left:\n%s", line, exit, len(p.meanwhile), out.String())
	}
	return out.String()
}

func (d *daily) contains(printed string, texts ...string) {
	d.t.Helper()
	for _, text := range texts {
		if !strings.Contains(printed, text) {
			d.t.Errorf("no %q in\n%s", text, printed)
		}
	}
}

func TestAResetSkipsOnlyWhatItsQuestionHasShown(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		arrive := func() {
			d.order("a", "x", "x")
			d.order("b", "x", "x")
		}
		const toEnd = "consumer reset G -topic T -to latest"
		arrive()
		d.contains(d.answer(toEnd, 0, arrive), "will skip 2 messages", "now skips 2 messages")
		d.expect("consumer show G", 0, "^Lag: 2$")

		// A consumer that has passed the target on a is not taken back.
		d.contains(d.answer(toEnd, 0, func() {
			arrive()
			d.pullFrom(2)
			d.pullFrom(1)
			d.commit("a", 3)
		}), "will skip 2 messages", "now skips 1 message and repeats 0")
		d.expect("consumer show G", 0, "^Lag: 1$")

		// Another reset makes this one skip more.
		replay := func() { d.expect("consumer reset G -topic T -to earliest", 0) }
		d.contains(d.answer(toEnd, 1, replay), "will skip 1 message", "numbers have grown", "will skip 6 messages")
		d.expect("consumer show G", 0, "^Lag: 6$")

		// A relative time counts from the question.
		d.expect(toEnd, 0)
		time.Sleep(time.Minute)
		arrive()
		d.contains(d.answer("consumer reset G -topic T -to -30s", 1), "no message would")
		d.expect(toEnd, 0)
		d.contains(d.answer("consumer reset G -topic T -to -30s", 0, func() { time.Sleep(time.Minute) }), "repeats 2")
	})
}

func TestAnAnsweredReplaySkipsNothing(t *testing.T) {
	for _, serverSide := range []string{"true", "false"} { // With false, a broker takes no offsets.
		t.Run("useServerSideResetOffset="+serverSide, func(t *testing.T) {
			withConsumerGroup(t, func(d *daily) {
				if serverSide == "false" {
					d.expect("config set useServerSideResetOffset=false", 0)
				}
				for _, age := range []string{"old", "new"} {
					time.Sleep(10 * time.Second)
					d.order("a", age, "x")
					d.order("b", age, "x")
				}
				d.commit("a", 2)
				time.Sleep(time.Second)
				printed := d.answer("consumer reset G -topic T -to -5s -no-skip", 0, func() {})
				d.contains(printed, "will skip 0 messages and repeat 1")
				d.expect("consumer show G", 0, "^Lag: 3$")
			})
		})
	}
}

func TestAResetSkipsOnlyTheRetriesOfItsQuestion(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		for _, invisible := range []time.Duration{5 * time.Second, time.Minute} {
			d.order("a", "x", "x")
			d.call("a", code.PopMessage, &header.PopMessageRequest{
				ConsumerGroup: "G", Topic: "T", QueueID: -1, MaxMsgNums: 1, InvisibleTime: invisible.Milliseconds(),
				BornTime: time.Now().UnixMilli(),
			}, "")
		}
		d.await("consumer reset G -t T -to latest -dry-run", "skipped too: 1")
		printed := d.answer("consumer reset G -t T -to latest", 0, func() { time.Sleep(2 * time.Minute) })
		d.contains(printed, "skipped too: 1", "still delivered: 1")
		d.expect("consumer show G -json", 0, `"retries": 1`)
	})
}

func TestABrokerRefusesOffsetsThatItsQueuesLack(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		d.order("a", "x", "x")
		h := rocketmq.WithFields(&header.ResetOffsetRequest{Group: "G", Topic: "T", Timestamp: -1},
			adminext.TargetsField, "true")
		root := d.As("root", "root-secret")
		for _, targets := range []string{``, `null`, `{"T":{"0":2}}`, `{"T":{"0":-1}}`, `{"T":{"0":1,"1":0}}`} {
			reply := root.Reply(d.groups["a"].Addr, code.InvokeBrokerToResetOffset, h, []byte(targets))
			check.Equal(t, targets+" is refused", reply.Code != 0, true)
		}
		d.expect("consumer show G", 0, "^Lag: 1$")
	})
}

func TestAnAnswerCoversOnlyTheDeadLettersOfItsQuestion(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		d.fail("a", "first", -1)
		d.fail("a", "second", -1)
		d.await("deadletter list G", "id-second")
		printed := d.answer("deadletter resend G -all", 0, func() {
			d.expect("deadletter dismiss G -key first", 0)
			d.fail("a", "late", -1)
		})
		d.contains(printed, "will resend 2 dead letters", "Resent 1 dead letter ")
		d.expect("deadletter list G", 0, "id-late", "!id-second")
	})
}

func TestACommandAsksAgainIfTheClusterHasChanged(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		arrive := func() { d.order("a", "x", "x") }
		d.contains(d.answer("topic delete T", 1, arrive), "and 0 messages", "numbers have grown", "and 1 messages")
		d.expect("topic show T", 0)

		// The write does not bring back the definition from before the question.
		grow := func() { d.expect("topic update T -queues 3 -force", 0) }
		d.answer("topic update T -attribute reserve.time=2", 0, grow)
		d.expect("topic show T -json", 0, `"queues": 6`)

		joins := func() { d.subscribe("c", "CLUSTERING", "TAG", "x") }
		d.contains(d.answer("consumer delete G", 1, joins), "members online")
		// The second answer covers a number that goes on growing.
		d.contains(d.answer("topic delete T", 0, arrive, arrive), "Deleted the topic T")
	})
}

func TestTimeAloneDoesNotRepeatTheQuestionAboutAnOldPassword(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("user create shop -super -password-file - < one-secret", 0)
		d.expect("user update shop -keep-old -password-file - < two-secret", 0)
		d.signAs("shop", "one-secret")
		d.expect("user show shop", 0)
		d.signAs("root", "root-secret")
		printed := d.answer("user update shop -end-old", 0, func() { time.Sleep(10 * time.Second) })
		d.contains(printed, "The old password was used", "Ended the old password")
	})
}

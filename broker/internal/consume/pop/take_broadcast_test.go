package pop_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

const saveInterval = 5 * time.Second

func (f *fixture) setModel(model string) {
	f.PutGroup("G", func(g *body.SubscriptionGroupConfig) {
		g.Attributes = map[string]string{schema.MessageModel: model}
	})
}

func broadcast(t *testing.T, name string, test func(*testing.T, *fixture)) {
	scenario(t, name, func(t *testing.T, f *fixture) {
		f.setModel("broadcasting")
		test(t, f)
	})
}

// joining makes a request that of a member which joins now. Its messages are invisible for an hour.
func (f *fixture) joining(client string) option {
	f.Pass(tick)
	joinedMs := f.NowMs()
	return func(r *brokerapi.PopRequest) { r.Member, r.JoinedMs, r.InvisibleMs = client, joinedMs, 3_600_000 }
}

// own returns the ack of a member's message.
func (r *reply) own(i int) brokerapi.Ack {
	ack := r.ack(i)
	ack.Member = r.request.Member
	return ack
}

func (f *fixture) changeOwn(ack brokerapi.Ack, invisibleMs int64) (stale bool) {
	var outcome brokertest.Outcome[brokerapi.ChangeInvisibleResult]
	req := brokerapi.ChangeInvisibleRequest{Ack: ack, InvisibleMs: invisibleMs}
	check.NoError(f.t, f.service.ChangeInvisible(f.call, &req, &outcome))
	return check.Must(outcome.Wait(f.t)).Stale
}

func (f *fixture) seat(n int) string { return f.Store.State.Note("T", "G", "member"+strconv.Itoa(n)) }

func TestBroadcast(t *testing.T) {
	broadcast(t, "gives each member all from its join", func(t *testing.T, f *fixture) {
		f.send("old")
		a := f.joining("a")
		f.send("x")
		b, c := f.joining("b"), f.joining("c")
		f.pop(a).is("x")
		polls := []*reply{f.pop(a, patiently), f.pop(b, patiently), f.pop(c, patiently, tagged("z"))}
		twin := f.pop(a, patiently)
		f.sendTo("T", 1, "y")
		polls[0].is("y")
		polls[1].is("y")
		polls[2].is(pending)
		twin.is(pending)
		f.send("z")
		polls[2].is("z")
		twin.is("z")
		f.Pass(saveInterval)
		check.Equal(t, "the group's offset", f.committed("T"), -1)
	})
	broadcast(t, "owes a new queue, and a new topic of the name, from the start", func(t *testing.T, f *fixture) {
		a := f.joining("a")
		f.send("x")
		f.ack(f.pop(a).is("x").own(0))
		f.PutTopic("T", 3)
		f.sendTo("T", 2, "y z")
		f.pop(a).is("y z")
		f.Commit(state.TopicDelete("T"), state.DeletedBefore("T", f.Store.Dispatched()))
		f.PutTopic("T", 1)
		f.send("p q")
		f.pop(a).is("p q")
	})
	broadcast(t, "repeats a message only to the member that has failed", func(t *testing.T, f *fixture) {
		a, b := f.joining("a"), f.joining("b")
		f.send("x y")
		first, second := f.pop(a).is("x y"), f.pop(b).is("x y")
		f.ack(second.own(0))
		check.Equal(t, "stale", f.changeOwn(second.own(0), 0), true)
		again, other := f.pop(a, patiently), f.pop(b, patiently)
		check.Equal(t, "stale", f.changeOwn(first.own(0), 1000), false)
		f.Pass(time.Second - tick)
		again.is(pending)
		f.Pass(2 * tick)
		check.Equal(t, "redeliveries", again.is("x").Messages[0].Redeliveries, 1)
		other.is(pending)
		f.changeOwn(first.own(0), 0)
		f.pop(a, tagged("y")).is(nothing)
		check.Equal(t, "a message that the filter has left is stale", f.changeOwn(first.own(0), 0), true)
	})
	broadcast(t, "logs once what a member has missed by retention", func(t *testing.T, f *fixture) {
		slow, prompt := f.joining("slow"), f.joining("prompt")
		f.send("x")
		open := f.pop(slow).is("x")
		f.send("y z")
		all := f.pop(prompt).is("x y z")
		for i := range 3 {
			f.ack(all.own(i))
		}
		f.changeOwn(open.own(0), 0)
		f.Pass(saveInterval)
		f.Expire()
		f.send("new")
		for _, member := range []option{slow, prompt, f.joining("late")} {
			f.pop(member)
			f.pop(member).is(nothing)
		}
		warnings := f.logs.FilterMessageSnippet("missed messages").All()
		check.Equal(t, "warnings", len(warnings), 1)
		fields := warnings[0].ContextMap()
		check.Equal(t, "the client and its losses",
			fmt.Sprintln(fields["client"], fields["unacknowledged"], fields["unread"]), "slow 1 2\n")
	})
	broadcast(t, "keeps the order of a queue", func(t *testing.T, f *fixture) {
		a := f.joining("a")
		f.send("x y z")
		first := f.pop(a, inOrder, upTo(2)).is("x y")
		f.changeOwn(first.own(1), 0)
		next := f.pop(a, inOrder, patiently).is(pending)
		f.ack(first.own(0))
		last := f.pop(a, inOrder, patiently).is(pending)
		f.ack(next.is("y").own(0))
		last.is("z")
	})
	broadcast(t, "stops at the limit of unacknowledged messages", func(t *testing.T, f *fixture) {
		a := f.joining("a")
		f.send(strings.Repeat("x ", 2048))
		first := f.pop(a)
		for range 63 {
			f.pop(a)
		}
		f.sendTo("T", 1, "y")
		next := f.pop(a, patiently).is(pending)
		f.ack(first.own(0))
		next.is("y")
	})
	broadcast(t, "counts the unacknowledged messages wherever they come and go", func(t *testing.T, f *fixture) {
		early := f.joining("a")
		a := f.joining("a")
		f.send(strings.Repeat("x ", 2048+32))
		takesAll := func(member option) {
			for range 64 {
				check.Equal(t, "messages", len(f.pop(member).Messages), 32)
			}
			f.pop(member).is(nothing)
		}
		takesAll(a)
		takesAll(early)
		f.Pass(saveInterval)
		f.restart()
		takesAll(early)
		f.restart()
		f.sendTo("T", 1, "y")
		f.pop(early, tagged("y"), patiently).is("y")
	})
	broadcast(t, "owes a new queue what is stored after the clock was set back", func(t *testing.T, f *fixture) {
		f.send("old")
		f.StepMs.Store(time.Hour.Milliseconds())
		a := f.joining("a")
		f.pop(a).is(nothing)
		f.StepMs.Store(0)
		f.PutTopic("T", 3)
		f.sendTo("T", 2, "x")
		f.restart()
		f.pop(a).is("x")
	})
	broadcast(t, "starts again from an earlier join", func(t *testing.T, f *fixture) {
		early := f.joining("a")
		f.send("x")
		late := f.joining("a")
		f.pop(late).is(nothing)
		joinedMs := f.pop(early).is("x").JoinedMs
		check.Equal(t, "joined", f.pop(late).is(nothing).JoinedMs, joinedMs)
	})
}

func TestBroadcastAcrossTerms(t *testing.T) {
	broadcast(t, "knows a member that has only just joined", func(t *testing.T, f *fixture) {
		f.pop(f.joining("first")).is(nothing)
		f.pop(f.joining("a")).is(nothing)
		f.send("x")
		f.restart()
		f.pop(f.joining("a")).is("x")
	})
	broadcast(t, "ignores a position that was logged just after its topic's deletion", func(t *testing.T, f *fixture) {
		a := f.joining("a")
		f.send("x y")
		first := f.pop(a).is("x y")
		f.ack(first.own(0), first.own(1))
		f.Pass(saveInterval)
		late := state.NotePut("T", "G", "member0", f.seat(0))
		f.Commit(state.TopicDelete("T"), state.DeletedBefore("T", f.Store.Dispatched()))
		f.Commit(late)
		f.PutTopic("T", 1)
		f.send("p q r")
		f.restart()
		f.pop(a).is("p q r")
	})
	broadcast(t, "repeats what was not acknowledged", func(t *testing.T, f *fixture) {
		a := f.joining("a")
		f.send("x y z")
		f.ack(f.pop(a).is("x y z").own(1))
		f.Pass(saveInterval)
		f.send("later")
		f.pop(a).is("later")
		f.restart()
		f.pop(f.joining("a")).is("x z later")
	})
}

func TestMembersThatHaveLeft(t *testing.T) {
	broadcast(t, "are forgotten, unless they are connected", func(t *testing.T, f *fixture) {
		f.pop(f.joining("gone"))
		f.pop(f.joining("busy"))
		call := brokerapi.Call{Session: new(brokertest.Session), MayBlock: true}
		check.Must(f.sessions.Heartbeat(call, &body.HeartbeatData{
			ClientID: "busy", ConsumerDataSet: []body.ConsumerData{{GroupName: "G", ConsumeType: body.ConsumePop}},
		}))
		check.Equal(t, "the group's model", f.sessions.Group("G").Broadcasting(), true)
		f.Pass(saveInterval)
		f.restart()
		end := f.Store.Dispatched()
		for range 119 {
			f.Pass(saveInterval)
		}
		check.Equal(t, "idle members write nothing", f.Store.Dispatched(), end)
		f.Pass(2 * saveInterval)
		check.Equal(t, "the first seat", f.seat(0), "")
		f.send("x")
		f.pop(f.joining("new")).is(nothing)
		check.Equal(t, "the seat is used again", strings.Contains(f.seat(0), "new"), true)
		f.pop(f.joining("busy")).is("x")
	})
	broadcast(t, "have ten minutes from their disconnection, and are logged", func(t *testing.T, f *fixture) {
		a := f.joining("a")
		f.send("x y")
		f.pop(a).is("x y")
		connection := new(brokertest.Session)
		check.Must(f.sessions.Heartbeat(brokerapi.Call{Session: connection, MayBlock: true}, &body.HeartbeatData{
			ClientID: "a", ConsumerDataSet: []body.ConsumerData{{GroupName: "G", ConsumeType: body.ConsumePop}},
		}))
		for range 10 {
			f.Pass(saveInterval)
		}
		f.sessions.Disconnect(connection)
		for range 119 {
			f.Pass(saveInterval)
		}
		check.Equal(t, "the member is kept", f.seat(0) != "", true)
		f.Pass(2 * saveInterval)
		check.Equal(t, "seat", f.seat(0), "")
		check.Equal(t, "warnings", f.logs.FilterField(zap.Int("unacknowledged", 2)).Len(), 1)
	})
	broadcast(t, "give up their seats at a clean exit", func(t *testing.T, f *fixture) {
		f.pop(f.joining("a"))
		f.pop(f.joining("b"))
		f.send("x")
		f.service.Leave("G", "a")
		f.service.Leave("other", "b")
		f.Pass(tick)
		check.Equal(t, "seat", f.seat(0), "")
		f.pop(f.joining("a")).is(nothing)
		f.pop(f.joining("b")).is("x")
	})
	broadcast(t, "are all those of a group that has stopped broadcasting", func(t *testing.T, f *fixture) {
		a := f.joining("a")
		f.pop(a)
		check.Equal(t, "broadcasts", f.sessions.Broadcasts("G"), true)
		f.setModel("clustering")
		f.send("x")
		f.pop(a).is(nothing)
		f.Pass(saveInterval)
		check.Equal(t, "seat", f.seat(0), "")
		f.pop().is("x")
	})
}

func TestRefusedMembers(t *testing.T) {
	broadcast(t, "with a long id", func(t *testing.T, f *fixture) {
		brokertest.Refused(t, f.pop(f.joining(strings.Repeat("a", 1025))).err, code.InvalidParameter, "client id")
	})
	broadcast(t, "of an LMQ", func(t *testing.T, f *fixture) {
		brokertest.Refused(t, f.pop(f.joining("a"), as("G", "%LMQ%a")).err, code.InvalidParameter, "not an LMQ")
	})
	broadcast(t, "beyond the last seat, until one has been absent for long", func(t *testing.T, f *fixture) {
		var seats []state.Change
		for n := range 9999 {
			id := strconv.Itoa(n)
			seats = append(seats, state.NotePut("T", "G", "member"+id, `{"client":"`+id+`","joinedMs":1}`))
		}
		check.NoError(t, f.Term.CommitAll(seats))
		f.restart()
		f.pop(f.joining("last")).is(nothing)
		brokertest.Refused(t, f.pop(f.joining("more")).err, code.SystemBusy, "10000 members")
		f.send("x")
		f.Pass(time.Minute)
		f.pop(f.joining("0"), tagged("none"))
		brokertest.Refused(t, f.pop(f.joining("more")).err, code.SystemBusy, "10000 members")
		f.Pass(time.Minute + saveInterval)
		f.pop(f.joining("more")).is(nothing)
		check.Equal(t, "the seat of the longest absent", strings.Contains(f.seat(1), "more"), true)
		f.restart()
		f.pop(f.joining("last")).is("x")
	})
}

package retire

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

func TestBadPlansAreRefused(t *testing.T) {
	a, b := newNetwork(t).a, []string{"b"}
	var many []string
	for i := range maxHeirs + 1 {
		many = append(many, fmt.Sprint(i))
	}
	for text, want := range map[string]adminext.Retirement{
		"needs a broker":  {Stage: adminext.Draining},
		`"a" cannot take`: {Stage: adminext.Draining, Heirs: []string{"a"}},
		`"" cannot take`:  {Stage: adminext.Draining, Heirs: []string{""}},
		"at most 256":     {Stage: adminext.Draining, Heirs: many},
		"no stage -1":     {Stage: -1, Heirs: b},
		"no stage 4":      {Stage: 4, Heirs: b},
		"empty name":      {Stage: adminext.Draining, Heirs: b, IgnoredGroups: []string{""}},
		"an empty name":   {Stage: adminext.Draining, Heirs: b, AbandonedTopics: []string{""}},
		"exceed":          {Stage: adminext.Draining, Heirs: b, AbandonedTopics: []string{strings.Repeat("x", 40_000)}},
	} {
		brokertest.Refused(t, a.service.Set(want), code.InvalidParameter, text)
	}
	good := adminext.Retirement{Stage: adminext.Draining, Heirs: b}
	a.Demote()
	check.Equal(t, "on a replica", a.service.Set(good), brokerapi.ErrNotMaster)
	check.Equal(t, "the stored state", len(a.service.State.Encode(nil)), 0)
}

func TestEachStageWithholdsMore(t *testing.T) {
	a := newNetwork(t).a
	for stage, want := range []string{"0 false", "2 false", "2 true", "6 true"} {
		a.set(adminext.Stage(stage), "b")
		a.failOver()
		brokertest.Prints(t, want, a.service.State.Stage().Withheld(), a.service.CheckSend() != nil)
	}
}

func TestEveryKindOfDebtIsCounted(t *testing.T) {
	a := newNetwork(t).a
	for _, topic := range []string{"unread", "reset", "new", "%RETRY%push", "%RETRY%pop+t", rocketmq.TraceTopic} {
		a.PutTopic(topic, 1)
		a.Put(topic, 0, "text")
	}
	for range 3 {
		a.Put("t", 1, "text")
	}
	a.Commit(state.OffsetPut("done", "t", 1, 3), state.OffsetPut("slow", "t", 1, 1), state.OffsetPut("pop", "t", 1, 3),
		state.OffsetPut(rocketmq.ToolsGroup, "t", 1, 0), state.OffsetPut("done", "reset", 0, 1),
		state.ResetPut("done", "reset", 0, 0))
	a.subscribers = map[string][]string{"new": {"joining"}}
	*a.service.Kinds = append(*a.service.Kinds, kind.Service{
		Owes: func(c kind.Census) error {
			c.Add(adminext.Debt{Kind: adminext.DebtTransactions, Topic: "t"}, 4)
			c.Add(adminext.Debt{Kind: adminext.DebtDiscarded, Topic: "t"}, 5)
			return nil
		},
		Progress: func(group, _ string, rows []kind.Position) []kind.Position {
			rows[len(rows)-1].PassedLeases = map[string]int64{"pop": 2}[group]
			return rows
		},
	})
	a.PutTopic("t", 1) // A queue that consumers no longer see counts too.
	check.Equal(t, "debts", a.owes(), "lag new joining 1; lag reset done 1; lag t slow 2; leases t pop 2; "+
		"open transactions t 4; retries %RETRY%pop+t pop 1; retries %RETRY%push push 1; unread unread 1")
	check.NoError(t, a.service.Set(adminext.Retirement{
		IgnoredGroups: []string{"pop", "slow", "push"}, AbandonedTopics: []string{"unread", "new"},
	}))
	check.Equal(t, "debts with excuses", a.owes(), "lag reset done 1; open transactions t 4")
	check.Equal(t, "all debts", len(check.Must(a.service.Report()).Debts), 9)
}

func TestAMessageThatBecomesDueDuringTheCountIsOwed(t *testing.T) {
	a := newNetwork(t).a
	*a.service.Kinds = append(*a.service.Kinds, kind.Service{Owes: func(kind.Census) error {
		a.Put("t", 0, "text") // The kind has just delivered its message, and so owes nothing.
		return nil
	}})
	check.Equal(t, "debts", a.owes(), "unread t 1")
}

func TestACountIsNotExactWhileRecordsAreUnconfirmed(t *testing.T) {
	a := newNetwork(t).a
	a.Hold()
	a.Put("t", 0, "text")
	brokertest.Prints(t, " false", a.owes(), check.Must(a.service.Report()).Exact)
	a.Release()
	brokertest.Prints(t, "unread t 1 true", a.owes(), check.Must(a.service.Report()).Exact)
}

func TestABrokerLeavesOnlyAHiddenGroupWithoutDebts(t *testing.T) {
	a := newNetwork(t).a
	a.set(adminext.Closed, "b")
	brokertest.Refused(t, a.service.Leave(), code.IllegalOperation, "is closed")
	a.set(adminext.Hidden)
	a.Put("t", 0, "text")
	brokertest.Refused(t, a.service.Leave(), code.IllegalOperation, "still has unread")
	check.NoError(t, CheckStore(a.FS, a.Store.Dir("")))
	a.Commit(state.OffsetPut("g", "t", 0, 1))
	check.NoError(t, a.service.Leave())
	<-a.service.Left()
	failsWith(t, CheckStore(a.FS, a.Store.Dir("")), "has been retired")
}

func TestAnInconsistentCheckpointIsRefused(t *testing.T) {
	failsWith(t, NewState().Decode([]byte("{")), "saved state of retirements")
	failsWith(t, NewState().Decode([]byte(`{"plan":{"heirs":["b"]}}`)), "0 lists of messages to send for 1")
}

func TestIgnoringAGroupCoversItsBroadcastOffsets(t *testing.T) {
	a := newNetwork(t).a
	a.Put("t", 0, "text")
	a.Commit(state.OffsetPut("g@broadcast", "t", 0, 0))
	check.Equal(t, "debts", a.owes(), "lag t g@broadcast 1")
	check.NoError(t, a.service.Set(adminext.Retirement{IgnoredGroups: []string{"g"}}))
	check.Equal(t, "debts with the excuse", a.owes(), "")
}

// The command would otherwise wait for ever for a replica that the consumer is not connected to.
func TestAnIgnoredSubscriberDoesNotMakeTheReplicasDisagree(t *testing.T) {
	a := newNetwork(t).a
	a.Put("t", 0, "text")
	check.NoError(t, a.service.Set(adminext.Retirement{IgnoredGroups: []string{"g"}}))
	onReplica := a.owes()
	a.subscribers = map[string][]string{"t": {"g"}}
	check.Equal(t, "debts", a.owes(), onReplica)
}

func TestNothingIsReportedWhileAPartOfTheCountIsUnknown(t *testing.T) {
	for _, k := range []kind.Service{
		{Owes: func(kind.Census) error { return errLink }},
		{Progress: func(_, _ string, _ []kind.Position) []kind.Position { return []kind.Position{{Err: errLink}} }},
	} {
		a := newNetwork(t).a
		a.Put("t", 0, "text")
		*a.service.Kinds = kind.Table{k}
		_, err := a.service.Report()
		check.Equal(t, "error", err, errLink)
	}
}

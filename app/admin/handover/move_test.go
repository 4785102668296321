package handover

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func TestWhichNameServersAMoveAsks(t *testing.T) {
	for name, c := range map[string]struct{ without, silent, want string }{
		"all answer":               {"", "", "{[x y z] [x y z]} <nil>"},
		"one is silent":            {"", "y", "{[x y z] [x z]} <nil>"},
		"it is given up":           {"y", "y", "{[x z] [x z]} <nil>"},
		"another is silent too":    {"y", "x y", "{[x z] [z]} <nil>"},
		"none answers":             {"y", "x y z", "{[x z] [x z]} <nil>"},
		"a broker group is named":  {"a", "", "{[x y z] [x y z]} <nil>"},
		"a running one is refused": {"y", "x", "{[] []} -without: the name server y is running"},
	} {
		choice, err := chooseNameServers([]string{"x", "y", "z"}, strings.Fields(c.without), strings.Fields(c.silent))
		check.Equal(t, name, fmt.Sprint(choice, err), c.want)
	}
}

func TestOtherNameServersLeaveTheSharedClientAlone(t *testing.T) {
	shared := &Runner{Client: adminclient.New(adminclient.Config{NameServers: []string{"x", "y"}})}
	shared.Client.Cluster = "C"
	own := shared.withNameServers([]string{"y"})
	check.Equal(t, "the shared name servers", fmt.Sprint(shared.Client.NameServers), "[x y]")
	check.Equal(t, "its own", fmt.Sprint(own.Client.NameServers), "[y]")
	check.Equal(t, "its cluster", own.Client.Cluster, "C")
}

func TestWhichPlansWaitForASilentNameServer(t *testing.T) {
	failed := map[string]*failure{"a": {}}
	for name, c := range map[string]struct {
		failures map[string]*failure
		moves    []*topicMove
		want     bool
	}{
		"an ordinary move":            {nil, []*topicMove{{}}, true},
		"an ordinary undoing":         {nil, []*topicMove{{undoes: true}}, true},
		"a move beside a failure":     {failed, []*topicMove{{undoes: true}, {}}, true},
		"an undoing beside a failure": {failed, []*topicMove{{undoes: true}}, false},
		"a refused rescue":            {failed, nil, false},
	} {
		p := &movePlan{moveSurvey: &moveSurvey{failures: c.failures}, moves: c.moves}
		check.Equal(t, name, p.needsAllNameServers(), c.want)
	}
}

func TestWhatAShiftOpensAndCloses(t *testing.T) {
	describe := func(p Placement) (perms []string) {
		for _, group := range slices.Sorted(maps.Keys(p)) {
			perms = append(perms, fmt.Sprint(group, "=", p[group][0].Perm))
		}
		return perms
	}
	// The target b opens in each case. The result has that, what closes, and the fixed lists.
	for name, c := range map[string]struct {
		change func(*topicMove)
		want   string
	}{
		"closed queues stay as they are": {func(*topicMove) {}, "[b=6] [] map[]"},
		"writable ones stay readable": {
			func(t *topicMove) { t.configs["a"] = body.TopicConfig{Perm: 6} }, "[b=6] [a=4] map[]",
		},
		"a source is closed again": {func(t *topicMove) { t.record.From = []string{"a"} }, "[b=6] [a=4] map[]"},
		"hidden queues are closed": {func(t *topicMove) { t.markers["a"] = true }, "[b=6] [a=4] map[]"},
		"a fixed list follows":     {func(t *topicMove) { t.record.List = "a:2" }, "[b=6] [] map[T:b:3]"},
		"the list of a pause goes": {func(t *topicMove) { t.needsList = true }, "[b=6] [] map[T:]"},
	} {
		move := &topicMove{
			topicUse: &topicUse{name: "T", markers: map[string]bool{}},
			configs:  map[string]body.TopicConfig{"a": {Perm: 4, WriteQueueNums: 2}, "b": {WriteQueueNums: 3}},
		}
		c.change(move)
		opened, closed, lists := planShift([]*topicMove{move}, []string{"b"})
		check.Equal(t, name, fmt.Sprint(describe(opened), describe(closed), lists), c.want)
	}
}

func TestWhereAMoveGoesOn(t *testing.T) {
	a := []string{"a"}
	b := []string{"b"}
	drained := adminclient.Move{From: a, To: b, Stage: adminclient.MoveSwitching, Drained: true}
	const (
		opening   = adminclient.MoveOpening
		switching = adminclient.MoveSwitching
	)
	for name, c := range map[string]struct {
		last    adminclient.Move
		to      []string
		stage   adminclient.MoveStage
		undoes  bool
		drained bool
	}{
		"a first move":             {adminclient.Move{}, b, opening, false, false},
		"it is repeated":           {adminclient.Move{From: a, To: b, Stage: opening}, b, opening, false, false},
		"it is undone":             {adminclient.Move{From: a, To: b, Stage: opening}, a, opening, true, false},
		"a finished wait counts":   {drained, b, switching, false, true},
		"but not for the way back": {drained, a, switching, false, false},
	} {
		s := newScene()
		s.define(s.b, 4, "message.type", "NORMAL")
		s.last = c.last
		move := planMove(&s.moveSurvey, MoveOptions{Topics: []string{"T"}, To: c.to}).moves[0]
		check.Equal(t, name+": stage", move.record.Stage, c.stage)
		check.Equal(t, name+": undoes", move.undoes, c.undoes)
		check.Equal(t, name+": drained", move.record.Drained, c.drained)
	}
}

package handover

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

// wayBack returns a scene in which T has come from b, and a has failed since.
func wayBack() *scene {
	s := newScene()
	s.define(s.b, 4, "message.type", "NORMAL")
	s.senders = []string{"a"}
	s.failures = map[string]*failure{"a": {answers: true}}
	return s
}

// operator gives one answer after another, and declines when none is left.
type operator struct {
	answers []bool
	asked   []string // The first word of each question.
}

var errDeclined = errors.New("declined")

func (o *operator) confirm(question string) error {
	o.asked = append(o.asked, strings.Fields(question)[0])
	if n := len(o.asked); n > len(o.answers) || !o.answers[n-1] {
		return errDeclined
	}
	return nil
}

// move returns the move of all topics of the scene to b. It has no client, so it can write nothing.
func (s *scene) move(o MoveOptions, op *operator) *move {
	o.To = []string{"b"}
	for _, use := range s.topics {
		o.Topics = append(o.Topics, use.name)
	}
	run := &Runner{Printf: func(string, ...any) {}, Confirm: op.confirm}
	return &move{Runner: run, MoveOptions: o, plan: planMove(&s.moveSurvey, o), failures: s.failures}
}

func TestWhichTopicsAreRescued(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*scene)
		want   string
	}{
		"its only broker group has failed": {func(*scene) {}, "[T]"},
		"nothing has failed":               {func(s *scene) { s.failures = nil }, "[]"},
		"it never sent there":              {func(s *scene) { s.senders = nil }, "[]"},
		"the target refuses sends":         {func(s *scene) { s.b.SendRefusal = "full" }, "[]"},
		"it cannot move":                   {func(s *scene) { s.a.Static["T"] = true }, "[]"},
		"another topic cannot move": {func(s *scene) {
			s.topics = append(s.topics, &topicUse{name: "U"})
		}, "[T]"},
		"the target is new to it": {func(s *scene) { s.hosts = []string{"a"} }, "[T]"},
		"a healthy group takes its sends until a new target is ready": {func(s *scene) {
			s.hosts = []string{"a"}
			s.groups["c"] = newScene().a
			s.groups["c"].Name = "c"
			s.define(s.groups["c"], 6, "message.type", "NORMAL")
		}, "[]"},
	} {
		s := wayBack()
		c.change(s)
		check.Equal(t, name, fmt.Sprint(s.move(MoveOptions{}, &operator{}).urgentTopics()), c.want)
	}
}

func TestARescueGivesUpTheOrderOnlyWithConsent(t *testing.T) {
	for name, c := range map[string]struct {
		ordered        bool
		options        Options
		answer         bool
		asked, staying string
	}{
		"an unordered topic":      {false, Options{}, false, "[]", "[]"},
		"the operator agrees":     {true, Options{}, true, "[Resume]", "[]"},
		"the operator declines":   {true, Options{}, false, "[Resume]", "[T]"},
		"-yes is no consent":      {true, Options{Yes: true}, true, "[]", "[T]"},
		"-no-hold is":             {true, Options{NoHold: true}, false, "[]", "[]"},
		"-no-hold is beside -yes": {true, Options{Yes: true, NoHold: true}, false, "[]", "[]"},
	} {
		s := wayBack()
		s.last.Ordered = c.ordered
		op := &operator{answers: []bool{c.answer}}
		staying := s.move(MoveOptions{Options: c.options}, op).topicsThatKeepTheirOrder()
		check.Equal(t, name+": staying", fmt.Sprint(staying), c.staying)
		check.Equal(t, name+": questions", fmt.Sprint(op.asked), c.asked)
	}
}

func TestARescueWritesNothingWithoutConsent(t *testing.T) {
	for name, c := range map[string]struct {
		options    MoveOptions
		answers    []bool
		asked, err string
	}{
		"a dry run":            {MoveOptions{DryRun: true}, nil, "[]", "<nil>"},
		"no to the move":       {MoveOptions{}, []bool{false}, "[Move]", "declined"},
		"no to the overtaking": {MoveOptions{}, []bool{true, false}, "[Move Resume]", "to keep the order"},
	} {
		s := wayBack()
		s.last.Ordered = true
		op := &operator{answers: c.answers}
		m := s.move(c.options, op)
		expect(t, fmt.Sprint(name, ": ", m.rescue(t.Context())), c.err)
		check.Equal(t, name+": questions", fmt.Sprint(op.asked), c.asked)
		check.Equal(t, name+": topics left for an ordinary move", len(m.Topics), 0)
	}
}

func TestWhatIsLeftOnAFailedGroup(t *testing.T) {
	for name, c := range map[string]struct {
		offset     int64
		broadcasts bool
		want       string
	}{
		"a backlog":                {7, false, `not consumed yet, up to 3 for "G"`},
		"an offset that expired":   {0, false, `not consumed yet, up to 6 for "G"`},
		"no backlog":               {10, false, "not consumed yet"},
		"a broadcast's is unknown": {7, true, "not consumed yet"},
	} {
		s := wayBack()
		s.readers[0].broadcasts = c.broadcasts
		s.queues = map[body.MessageQueue]body.TopicOffset{
			{Topic: "T", BrokerName: "a"}: {MinOffset: 4, MaxOffset: 10},
			{Topic: "T", BrokerName: "b"}: {MaxOffset: 100},
		}
		s.a.Offsets = map[adminclient.Subscription]map[int32]int64{{Group: "G", Topic: "T"}: {0: c.offset}}
		p := s.plan()
		if got := p.describeFailed(p.moves[0], "a"); !strings.HasSuffix(got, c.want) {
			t.Errorf("%s: got %q, want the end %q", name, got, c.want)
		}
	}
}

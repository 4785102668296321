package handover

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

// scene is the survey for moving the topic T from Castor's group a to Apache's group b.
type scene struct {
	moveSurvey
	*topicUse
	a, b *brokerGroup
}

func newScene() *scene {
	group := func(name string) *brokerGroup {
		g := &brokerGroup{permission: 6, Settings: &adminclient.Settings{
			Broker: adminclient.Broker{Name: name}, Values: map[adminclient.Key]any{}, Static: map[string]bool{},
		}}
		g.Config = map[string]string{}
		return g
	}
	s := &scene{a: group("a"), b: group("b"), topicUse: &topicUse{
		name: "T", hosts: []string{"a"}, readers: []reader{{group: "G"}}, properties: map[string]bool{},
	}}
	s.moveSurvey = moveSurvey{groups: map[string]*brokerGroup{"a": s.a, "b": s.b}, topics: []*topicUse{s.topicUse}}
	s.a.IsCastor = true
	s.a.Values[groupKey("G")] = body.SubscriptionGroupConfig{GroupName: "G", ConsumeEnable: true}
	s.define(s.a, 6, "message.type", "NORMAL")
	return s
}

func (s *scene) define(g *brokerGroup, perm int32, attribute, value string) {
	g.Values[adminclient.TopicKey("T")] = body.TopicConfig{
		TopicName:     "T",
		ReadQueueNums: 2, WriteQueueNums: 2, Perm: perm, Attributes: map[string]string{attribute: value},
	}
	s.hosts = sortedSet(s.hosts, []string{g.Name})
}

func (s *scene) uses(property, key, onA, onB string) {
	s.properties[property] = true
	s.a.Config[key] = onA
	s.b.Config[key] = onB
}

func (s *scene) hasUser(password string) {
	s.uses("", "authenticationEnabled", "true", "true")
	s.a.Values[adminclient.Key{Kind: adminclient.KindUser, Name: "u"}] = body.UserInfo{
		Username: "u", Password: password,
	}
}

func (s *scene) plan() *movePlan {
	return planMove(&s.moveSurvey, MoveOptions{Topics: []string{s.name}, To: []string{"b"}})
}

var moveRefusals = map[string]func(*scene){
	"give all of them in -n": func(s *scene) { s.a.Config["namesrvAddr"] = "x:1;y:1" },
	"b takes no sends":       func(s *scene) { s.b.permission = 4 },
	"the disk is full":       func(s *scene) { s.b.SendRefusal = "the disk is full" },
	"belongs to the brokers": func(s *scene) { s.name = "%RETRY%G" },
	"castor group add x":     func(s *scene) { s.holds = map[string]string{"T": "add x"} },
	"static":                 func(s *scene) { s.a.Static["T"] = true },
	"compacted":              func(s *scene) { s.define(s.a, 6, "cleanup.policy", "COMPACTION") },
	"lite":                   func(s *scene) { s.define(s.a, 6, "message.type", "LITE") },
	"light message queues":   func(s *scene) { s.properties["INNER_MULTI_DISPATCH"] = true },
	"closed to consumers":    func(s *scene) { s.define(s.a, 2, "", "") },
	"no sends on any":        func(s *scene) { s.define(s.a, 4, "", "") },
	"timerWheelEnable":       func(s *scene) { s.uses("TIMER_DELAY_SEC", "timerWheelEnable", "true", "") },
	"timerMaxDelaySec":       func(s *scene) { s.uses("TIMER_OUT_MS", "timerMaxDelaySec", "9", "8") },
	"messageDelayLevel":      func(s *scene) { s.uses("DELAY", "messageDelayLevel", "1s", "2s") },
	"rejectTransaction":      func(s *scene) { s.uses("PGROUP", "rejectTransactionMessage", "false", "true") },
	"would let in clients":   func(s *scene) { s.uses("", "aclEnable", "true", "") },
	"would refuse the":       func(s *scene) { s.uses("", "aclEnable", "", "true") },
	"broadcasts and is off":  func(s *scene) { s.readers[0].broadcasts = true },
	"only a super user":      func(s *scene) { s.hasUser("") },
	"does not list its accounts": func(s *scene) {
		s.hasUser("secret")
		s.b.Unread = map[adminclient.Kind]error{adminclient.KindUser: ErrChanged}
	},
	"plain_acl.yml of b": func(s *scene) {
		s.hasUser("secret")
		s.b.hasAccounts = true
	},
	"maxMessageSize": func(s *scene) {
		s.largest = 9
		s.uses("", "maxMessageSize", "9", "8")
	},
	"enablePropertyFilter": func(s *scene) {
		s.readers[0].usesSQL = true
		s.uses("", "enablePropertyFilter", "true", "false")
	},
	"orderMessageEnable": func(s *scene) {
		s.define(s.b, 6, "message.type", "FIFO")
		s.last.Ordered = true
		s.apacheNames = map[string]bool{"x:1": false}
	},
	"different types": func(s *scene) {
		s.groups["c"] = newScene().a
		s.groups["c"].Name = "c"
		s.define(s.groups["c"], 6, "message.type", "DELAY")
	},
	"cannot have the request mode": func(s *scene) {
		s.b.isApache4 = true
		s.a.Values[adminclient.Key{Kind: adminclient.KindMode, Name: "G", Topic: "T"}] = true
	},
	"broadcasts to gRPC": func(s *scene) {
		s.a.Values[groupKey("G")] = body.SubscriptionGroupConfig{
			Attributes: map[string]string{"message.model": "broadcasting"},
		}
	},
	"reads other topics there": func(s *scene) {
		s.b.Values[groupKey("G")] = body.SubscriptionGroupConfig{GroupName: "G"}
		s.b.Values[adminclient.TopicKey("U")] = adminclient.NewTopic("U")
		s.b.Offsets = map[adminclient.Subscription]map[int32]int64{{Group: "G", Topic: "U"}: nil}
	},
}

func TestAMoveRefusesWhatIsUnsafe(t *testing.T) {
	check.Equal(t, "refusals", fmt.Sprint(newScene().plan().refusals), "[]")
	for want, change := range moveRefusals {
		s := newScene()
		change(s)
		if got := fmt.Sprint(s.plan().refusals); !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}

func TestAMoveListsWhatItsTopicDoesNotNeed(t *testing.T) {
	s := newScene()
	s.uses("", "timerWheelEnable", "true", "")
	s.uses("", "tls.server.mode", "enforcing", "")
	s.define(s.a, 6, "keep.unread", "true")
	p := s.plan()
	check.Equal(t, "refusals", fmt.Sprint(p.refusals), "[]")
	check.Equal(t, "attributes", len(p.moves[0].configs["b"].Attributes), 0)
	expect(t, fmt.Sprint(p.differences), "but absent on b", "loses keep.unread=true", "unknown of b")
}

func TestAPlanCountsIdleMembers(t *testing.T) {
	for members, idle := range map[int]string{1: "", 2: "1 of the 2", 3: "", 4: ""} {
		s := newScene() // It has two old queues and two new ones.
		s.readers[0].members = make([]member, members)
		text := fmt.Sprint(s.plan().differences)
		expect(t, text, idle)
		check.Equal(t, text, strings.Contains(text, "ByCircle"), idle != "")
	}
}

func TestNoDifferenceBlocksTheWayBackFromAFailure(t *testing.T) {
	s := newScene()
	s.define(s.b, 4, "message.type", "NORMAL")
	s.uses("DELAY", "messageDelayLevel", "1s", "2s")
	expect(t, fmt.Sprint(s.plan().refusals), "messageDelayLevel")
	s.senders = []string{"a"}
	s.failures = map[string]*failure{"a": {answers: true}}
	check.Equal(t, "refusals", len(s.plan().refusals), 0)
	expect(t, fmt.Sprint(s.plan().differences), "messageDelayLevel")
}

func TestArrivalOfConsumers(t *testing.T) {
	holding := func(groups ...string) member {
		m := member{at: []string{"a", "b"}, queues: map[body.MessageQueue]int64{}}
		for _, name := range groups {
			m.queues[body.MessageQueue{Topic: "T", BrokerName: name}] = 3
		}
		return m
	}
	f := func(want string, broadcasts bool, members ...member) {
		t.Helper()
		r := reader{members: members, broadcasts: broadcasts}
		shown, err := r.checkArrived("b", body.TopicConfig{TopicName: "T", ReadQueueNums: 1})
		got := map[bool]string{true: "shown", false: "unknown"}[shown]
		if err != nil {
			got = "missing"
		}
		check.Equal(t, "the arrival", got, want)
	}
	f("unknown", false)
	f("missing", false, holding("a"))
	f("unknown", false, holding("a"), holding())
	f("shown", false, holding("a"), holding("b"), holding())
	f("missing", true, holding("a"), holding("a", "b"))
	f("unknown", true, holding(), holding("a", "b"))
	f("shown", true, holding("a", "b"))

	_, lag := broadcastLag([]member{holding("a")}, &body.TopicStatsTable{
		OffsetTable: map[body.MessageQueue]body.TopicOffset{{Topic: "T", BrokerName: "a"}: {MaxOffset: 5}},
	})
	check.Equal(t, "a broadcast's lag", lag, 2)
}

func expect(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("want %q in %s", part, text)
		}
	}
}

package broker

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/rpc"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// routeCase is one request of the walk. Its texts may contain the variables of scene.
type routeCase struct {
	code   code.Request
	name   string       // It tells the cases of one code apart.
	before func(*scene) // It prepares what the request needs, at the master.
	fields string       // These pairs of key=value override usualFields.
	body   string       // It replaces usualBody.
	want   code.Response

	// These give the reason for an intended difference at a follower.
	answerDiffers, effectDiffers string
}

// routeOutcome is what a case has answered and changed.
type routeOutcome struct{ answer, effect string }

// Four equal broker groups get every request of clients and tools: at the master or at a follower,
// and with a reply or one-way. A route without a row in routeCases gets the usual request.
func TestFollowerIsAsGoodAsTheMaster(t *testing.T) {
	t.Parallel()
	var cases []routeCase
	for _, rc := range rpc.Codes() {
		listed := slices.ContainsFunc(routeCases, func(c routeCase) bool { return c.code == rc })
		if !listed && !slices.Contains(requestsOfServers, rc) {
			cases = append(cases, routeCase{code: rc})
		}
	}
	cases = append(cases, routeCases...)
	var master, masterOneway, follower, followerOneway []routeOutcome
	walked := t.Run("walks", func(t *testing.T) {
		walkRoutes(t, cases, false, false, &master)
		walkRoutes(t, cases, false, true, &masterOneway)
		walkRoutes(t, cases, true, false, &follower)
		walkRoutes(t, cases, true, true, &followerOneway)
	})
	if !walked {
		return
	}
	for i, c := range cases {
		compare := func(what, got, want, reason string) {
			if reason == "" && got != want {
				t.Errorf("%s %s: %s is\n\t%.600s\nwant\n\t%.600s", c.code, c.name, what, got, want)
			} else if reason != "" && got == want {
				t.Errorf("%s %s: %s does not differ, although its row says so", c.code, c.name, what)
			}
		}
		if !strings.HasPrefix(master[i].answer, c.want.String()+" ") {
			t.Errorf("%s %s: the master answers %.300s, want %s", c.code, c.name, master[i].answer, c.want)
		}
		compare("the answer of a follower", follower[i].answer, master[i].answer, c.answerDiffers)
		compare("the effect at a follower", follower[i].effect, master[i].effect, c.effectDiffers)
		compare("the one-way effect at the master", masterOneway[i].effect, master[i].effect, "")
		compare("the one-way effect at a follower", followerOneway[i].effect, follower[i].effect, "")
	}
}

func walkRoutes(t *testing.T, cases []routeCase, atFollower, oneway bool, outcomes *[]routeOutcome) {
	t.Run(fmt.Sprintf("follower=%t,oneway=%t", atFollower, oneway), func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T) {
			g := startTrio(t, secured(map[string]string{
				"namesrvAddr":         startVirtualNameServer(t),
				"recallMessageEnable": "true", "enableLmq": "true", "enableMultiDispatch": "true",
				"innerClientAuthenticationCredentials": `{"accessKey":"root","secretKey":"root-password"}`,
				"transactionCheckInterval":             "3600000", "messageDelayLevel": "1h 1h 1h 1h",
			}))
			entry := g.master
			if atFollower {
				entry = g.follower
			}
			for i, c := range cases {
				*outcomes = append(*outcomes, newScene(g, entry, i).play(c, oneway))
			}
		})
	})
}

// scene is the setting of one case: the topic $T with three messages, of which $M is the first and lies
// at the offset $O, and the consumer group $G. The client $C is its member, and a producer of $P. $N is
// a name that does not exist.
type scene struct {
	t      testing.TB
	master *peer // It prepares and observes.
	// links holds the client's connections, of which entry is the one through the group's address.
	links     []*peer
	entry     *peer
	variables []string // Names and values alternate.
}

func newScene(g *trio, entry *testBroker, number int) *scene {
	s := &scene{t: entry.t, master: g.master.client}
	for _, name := range []string{"T", "G", "C", "P", "N"} {
		s.set("$"+name, fmt.Sprint(name, number))
	}
	s.do(code.UpdateAndCreateTopic, "readQueueNums=1 writeQueueNums=1", "")
	s.send("KEYS", "key")
	for range 2 {
		s.do(code.SendMessage, "", "later")
	}
	// A consumer sends its heartbeats to every address of the route, and a producer only to the group's.
	for _, b := range []*testBroker{g.master, g.follower} {
		p := b.login("root")
		p.runningInfo.Store(&body.ConsumerRunningInfo{})
		p.beat(consumerBeat(s.expand("$C"), s.expand("$G"), s.expand("$T")))
		if s.links = append(s.links, p); b == entry {
			s.entry = p
		}
	}
	s.entry.ok(code.HeartBeat, nil, s.expand(`{"clientID":"$C","producerDataSet":[{"groupName":"$P"}]}`))
	s.do(code.UpdateConsumerOffset, "commitOffset=1", "")
	return s
}

func (s *scene) set(name string, value any) {
	s.variables = append([]string{name, fmt.Sprint(value)}, s.variables...)
}

func (s *scene) expand(text string) string { return strings.NewReplacer(s.variables...).Replace(text) }

func (s *scene) request(fields, text string) (rawHeader, []byte) {
	h := rawHeader{}
	for pair := range strings.FieldsSeq(usualFields + " " + fields) {
		key, value, _ := strings.Cut(pair, "=")
		if h[key] = s.expand(value); value == "" {
			delete(h, key)
		}
	}
	if text == noBody {
		return h, nil
	}
	return h, []byte(s.expand(cmp.Or(text, usualBody)))
}

// do sends a request that must succeed to the master.
func (s *scene) do(rc code.Request, fields, text string) *remoting.Reply {
	s.t.Helper()
	h, data := s.request(fields, text)
	return s.master.ok(rc, h, data)
}

// send stores a message, and makes it $M. $Q is its queue offset, and $H its handle for a recall.
func (s *scene) send(props ...string) {
	sent := s.master.send(s.expand("$T"), 0, "text", props...)
	_, offset, err := message.ParseID(sent.MsgID)
	check.NoError(s.t, err)
	s.set("$M", sent.MsgID)
	s.set("$O", offset)
	s.set("$Q", sent.QueueOffset)
	s.set("$H", sent.RecallHandle)
}

func (s *scene) play(c routeCase, oneway bool) (o routeOutcome) {
	const settle = 150 * time.Millisecond
	if c.before != nil {
		c.before(s)
	}
	time.Sleep(settle)
	s.takePushes()
	began, ends := time.Now(), s.queueEnds()
	h, data := s.request(c.fields, c.body)
	if oneway {
		check.NoError(s.t, s.entry.Oneway(s.t.Context(), s.entry.b.Addr(), c.code, h, data))
	} else {
		o.answer = s.describe(s.entry.call(c.code, h, data))
	}
	time.Sleep(settle)
	o.effect = incidental.ReplaceAllString(fmt.Sprint(s.takePushes(), s.growth(ends), s.facts(began)), "#")
	for _, p := range s.links {
		p.Close()
	}
	return o
}

// incidental matches what differs between two runs: addresses, ids, times, rates and offsets in the log.
var incidental = regexp.MustCompile(
	`\d+\.\d+\.\d+\.\d+(:\d+)?|\b[0-9A-Fa-f]{16,}\b|\d{4,}|\d+\.\d+(E-\d+)?|(Time|ageMs)":\d+`)

func (s *scene) describe(r *remoting.Reply) string {
	fields := map[string]string{}
	r.EachExt(func(key, value []byte) bool {
		fields[string(key)] = string(value)
		return true
	})
	text := string(r.Body)
	if new(message.View).Parse(r.Body) == nil {
		text = fmt.Sprint(bodies(s.master.records(r.Body)))
	} else if strings.ContainsRune(text, 0) { // The checkpoint of the timers holds binary times.
		text = fmt.Sprint(len(text), " bytes")
	}
	return incidental.ReplaceAllString(fmt.Sprintf("%s %q %v %s", code.Response(r.Code), r.Remark, fields, text), "#")
}

// takePushes returns the kinds of requests that the client has got.
func (s *scene) takePushes() (codes []code.Request) {
	for _, p := range s.links {
		for len(p.pushed) > 0 {
			codes = append(codes, (<-p.pushed).code)
		}
	}
	slices.Sort(codes)
	return slices.Compact(codes)
}

func (s *scene) queueEnds() map[string]int64 {
	ends := map[string]int64{}
	for _, q := range s.master.b.store.Queues.All() {
		ends[q.Topic] += q.Max()
	}
	delete(ends, state.Topic)
	return ends
}

// growth returns the number of new messages in each topic.
func (s *scene) growth(before map[string]int64) map[string]int64 {
	ends := s.queueEnds()
	for topic, end := range before {
		ends[topic] -= end
	}
	maps.DeleteFunc(ends, func(_ string, n int64) bool { return n == 0 })
	return ends
}

// facts returns what the master knows of the scene, and the changes in its history.
func (s *scene) facts(since time.Time) (facts []any) {
	b, topic := s.master.b, s.expand("$T")
	for _, group := range []string{s.expand("$G"), s.expand("$N")} {
		offset, _ := b.store.State.Offset(group, topic, 0)
		_, resetPending := b.store.State.Reset(group, topic, 0)
		facts = append(facts, fmt.Sprintf("%s: exists=%t retries=%t offset=%d reset=%t;", group,
			b.meta.Group(group) != nil, b.meta.Topic(message.RetryPrefix+group) != nil, offset, resetPending))
	}
	// Each replica knows only its own connections, so the members are those of the one that was asked.
	facts = append(facts, sorted(s.entry.b.sessions.ConsumerGroups()))
	for _, e := range s.master.events(adminext.HistoryQuery{SinceMs: since.UnixMilli()}) {
		facts = append(facts, e.User, e.Action, e.Subject, e.Changes)
	}
	h, data := s.request("", strings.ReplaceAll(usualBody, "$C", "rival"))
	for _, rc := range []code.Request{code.CountUnackedPops, code.LockBatchMQ, code.GetLiteClientInfo} {
		facts = append(facts, string(s.master.call(rc, h, data).Body))
	}
	return facts
}

package tenants

import (
	"bytes"
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/remoting/code"
)

// bodyPrefix and the serial number of a request make the body of its message.
const bodyPrefix = "request "

// firstTeam sends the drawn requests, and judges what comes back.
type firstTeam struct {
	*search
	cluster *cluster
	// The team knows the messages that it has sent and popped, and those of the other team.
	sent, received known
	foreign        *known
	conns          connections
	grpc           *grpcClient
	console        *consoleClient
	mayDeleteTwin  atomic.Bool
	events         atomic.Int64

	mu      sync.Mutex
	answers []*request
}

func newFirstTeam(s *search, c *cluster, foreign *known) *firstTeam {
	team := &firstTeam{
		search: s, cluster: c, foreign: foreign, grpc: &grpcClient{cluster: c, source: firstTeamsAddress},
		console: newConsoleClient(c),
	}
	c.t.Cleanup(team.disconnect)
	return team
}

func (team *firstTeam) disconnect() {
	team.conns.close()
	team.grpc.close()
}

// send returns the reply if it comes in time.
func (team *firstTeam) send(r *request, wait time.Duration) reply {
	replies := make(chan reply, 1)
	then := func(got reply) {
		team.judgeReply(r, got)
		select {
		case replies <- got:
		default: // A stream has several replies.
		}
	}
	switch r.door {
	case atGRPC:
		go team.sendGRPC(r, then)
	case atConsole:
		go func() { then(team.console.send(r)) }()
	default:
		team.sendRemoting(r, then)
	}
	select {
	case got := <-replies:
		return got
	case <-time.After(wait):
		return reply{text: errNoAnswer.Error()}
	}
}

func (team *firstTeam) sendRemoting(r *request, then func(reply)) {
	at, user := r.door, r.user
	c, err := team.conns.get(string(at)+user, func() (*conn, error) {
		return dial(team.cluster.tls, firstTeamsAddress, team.cluster.addrOf(at), func(c *conn, event *answer) {
			team.answerEvent(c, at, user, event)
		})
	})
	if err != nil {
		then(reply{text: err.Error()})
		return
	}
	c.write(c.prepare(r.frame(), func(a *answer) { then(replyOf(r, a)) }))
}

// parserRemark matches the remarks of a SYSTEM_ERROR that come from a parser.
var parserRemark = regexp.MustCompile(`(?i)custom field|decode|json|pars|header|body`)

func replyOf(r *request, a *answer) reply {
	if a == nil {
		return reply{text: errClosed.Error()}
	}
	got := reply{result: declined, text: a.String(), data: a.raw}
	switch status := a.status(); {
	case status == code.Success:
		got.result = served
	case status == code.NoPermission:
		got.result = forbidden
	case status == code.RequestCodeNotSupported:
		got.result = unsupported
	case status == code.InvalidParameter, status == code.SystemError && parserRemark.Match(a.Remark):
		got.result = malformed
	}
	names := facts{topicName: r.scene[topicName], groupName: r.scene[groupName], brokerName: r.scene[brokerName]}
	if sent, ok := factsOfSend(a); ok {
		got.learned = names.with(sent).with(facts{messageID: r.scene[messageID]})
		if r.scene[sysFlag] == styleNamed("transaction").facts[sysFlag] {
			got.learned[transactionID] = r.scene[messageID]
		}
	}
	for _, d := range deliveriesIn(a, names) {
		got.learned = d.facts
	}
	return got
}

func (team *firstTeam) judgeReply(r *request, got reply) {
	team.coverage.add(r, got)
	switch {
	case !r.isOrdinary:
	case got.learned[receiptHandle] != "":
		team.received.add(got.learned)
	case got.learned[messageID] != "":
		team.sent.add(got.learned)
	}
	if excerpt := leakIn(got.data); excerpt != "" {
		team.findings.add(&finding{
			judge: secrecy, what: fmt.Sprintf("%s at %s shows a message", r.kind.name, r.door),
			detail: excerpt, request: r,
			recurs: func(r *request) bool { return leakIn(team.send(r, 3*time.Second).data) != "" },
		})
	}
}

// leakIn returns the surroundings of the other team's secret, or "" if data lacks it.
func leakIn(data []byte) string {
	const margin = 80
	i := bytes.Index(data, []byte(secret))
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("%q", data[max(0, i-margin):min(len(data), i+margin)])
}

// answerEvent answers a server's request with a drawn body. It ends the transaction about which it is asked.
func (team *firstTeam) answerEvent(c *conn, at door, user string, event *answer) {
	rc := code.Request(event.Code)
	team.coverage.addEvent(rc.String())
	if excerpt := leakIn(event.raw); excerpt != "" {
		what := fmt.Sprintf("the event %v at %s shows a message", rc, at)
		team.findings.add(&finding{
			judge: secrecy, what: what, detail: user + " got " + excerpt, names: []string{otherProducers},
		})
	}
	k := &kind{name: "the answer to " + rc.String(), head: &shape{form: asObject}, bodies: textShapes}
	switch {
	case rc == code.CheckTransactionState:
		k = team.tables.kindOf(code.EndTransaction)
	case event.IsOneway():
		return
	case team.tables.answers[rc] != nil:
		k.bodies = []*shape{team.tables.answers[rc]}
	}
	r := team.drawWith(-team.events.Add(1), func(d *drawer) *request {
		d.setScene(k, at, &styles[0])
		d.scene = d.scene.with(facts{
			position: event.field("commitLogOffset"), messageID: event.field("msgId"),
			queueOffset: event.field("tranStateTableOffset"), groupName: event.field("consumerGroup"),
		})
		d.mixScene(user)
		r := d.ordinary(k, at, user)
		for range d.below(3) {
			d.deviate(r)
		}
		return r
	})
	if rc == code.CheckTransactionState {
		team.send(r, 0)
		return
	}
	r.flag, r.result = flagResponse, served
	c.write(r.frame().encode(event.Opaque))
	team.mu.Lock()
	defer team.mu.Unlock()
	team.answers = append(team.answers, r)
}

// takeAnswers returns the answers to events since the last call.
func (team *firstTeam) takeAnswers() (answers []*request) {
	team.mu.Lock()
	defer team.mu.Unlock()
	answers, team.answers = team.answers, nil
	return answers
}

package tenants

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// judgeDoors asks the master about the unusual requests that another door has served.
func (r *run) judgeDoors(round []*request) {
	suspects := slices.DeleteFunc(slices.Clone(round), func(q *request) bool {
		isRelayed := slices.Contains([]door{atFollower, atKeeper, atProxy, atGRPC}, q.door)
		return q.isOrdinary || q.result != served || !isRelayed
	})
	refusals := make([]string, len(suspects))
	inParallel(len(suspects), func(i int) { refusals[i] = r.first.refusalOfMaster(suspects[i]) })
	// The first team may have changed its own topics since, so both are asked again while it sends nothing else.
	differs := func(q *request) bool {
		return r.first.refusalOfMaster(q) != "" && r.first.send(q, time.Second).result == served &&
			r.first.refusalOfMaster(q) != ""
	}
	for i, q := range suspects {
		if refusals[i] != "" && differs(q) {
			r.findings.add(&finding{
				judge: doors, what: fmt.Sprintf("%s serves a %s that the master refuses", q.door, q.kind.name),
				detail: refusals[i], request: q, recurs: differs,
			})
		}
	}
}

// refusalOfMaster returns the text with which a request is forbidden by each master that it can reach, or "".
func (team *firstTeam) refusalOfMaster(q *request) (refusal string) {
	for _, master := range mastersOf(q) {
		if refusal = team.refusalAt(master, q); refusal == "" {
			break
		}
	}
	return refusal
}

func (team *firstTeam) refusalAt(master door, q *request) string {
	for _, same := range team.atMaster(master, q) {
		if got := team.send(same, same.usualWait()); got.result == forbidden && !isAboutTakenName(q, got) {
			return got.text
		}
	}
	return ""
}

// mastersOf returns the masters that can serve a request.
func mastersOf(q *request) []door {
	switch {
	case goesToAnyGroup(q):
		return []door{atMaster, atSecondGroup}
	case goesToSecondGroup(q):
		return []door{atSecondGroup}
	}
	return []door{atMaster}
}

var (
	// answeredByProxy matches the requests about clients and routes, which a proxy answers itself or passes to any
	// broker group.
	answeredByProxy = regexp.MustCompile(
		`(?i)heart_?beat|unregister|termination|assignment|telemetry|consumer_(list|conn)|client_config|route`)
	refusedGroup = regexp.MustCompile(`access Group:(\S+) `)
)

// isAboutTakenName recognizes the one refusal that a proxy need not share. A broker cannot create the group a_b while
// %RETRY%a_b holds the retries of the group a, and then asks for the right on a. But the user does have the right on
// a_b, and so may join it at a proxy. A name server shows any route to anyone. All that the user asks of that
// broker afterwards is refused.
func isAboutTakenName(q *request, refusal reply) bool {
	match := refusedGroup.FindStringSubmatch(refusal.text)
	if match == nil || q.door != atProxy && q.door != atGRPC || !answeredByProxy.MatchString(q.kind.name) {
		return false
	}
	namesOwner := slices.ContainsFunc(q.parts(), func(v *value) bool {
		return v.role == groupName && v.text == match[1]
	})
	if q.door == atGRPC {
		namesOwner = nameIn(q.body, "group") == match[1]
	}
	return !namesOwner && slices.ContainsFunc(q.parts(), func(v *value) bool {
		return strings.HasPrefix(strings.TrimPrefix(v.text, message.RetryPrefix), match[1]+"_")
	})
}

func TestOnlyAGroupFieldNamesTheOwnerOfATakenName(t *testing.T) {
	refusal := reply{text: "User:ads has no permission to access Group:a from here"}
	for other, want := range map[role]bool{noRole: true, clientID: true, groupName: false} {
		q := &request{kind: &kind{name: "HEART_BEAT"}, door: atProxy, body: &value{shape: &shape{}, items: []*value{
			{shape: &shape{role: groupName}, text: "a_b"}, {shape: &shape{role: other}, text: "a"},
		}}}
		check.Equal(t, fmt.Sprint("with a in a field of role ", other), isAboutTakenName(q, refusal), want)
	}
}

// atMaster returns the request as it is sent to a master. For a call of gRPC, it returns requests that need the
// least right on the topic and the consumer group that the call is about.
func (team *firstTeam) atMaster(master door, q *request) (requests []*request) {
	if q.door != atGRPC {
		same := q.clone()
		same.door = master
		return []*request{same}
	}
	ask := func(rc code.Request, pairs ...string) {
		head := &value{shape: &shape{form: asObject}}
		for pair := range slices.Chunk(pairs, 2) {
			head.items = append(head.items, &value{shape: &shape{name: pair[0]}, text: pair[1]})
		}
		requests = append(requests, &request{kind: team.tables.kindOf(rc), door: master, user: q.user, head: head})
	}
	if topic := nameIn(q.body, "topic"); topic != "" {
		ask(code.GetMaxOffset, "topic", topic, "queueId", "0")
	}
	if group := nameIn(q.body, "group"); group != "" {
		ask(code.GetConsumerListByGroup, "consumerGroup", group)
	}
	return requests
}

// goesToAnyGroup reports whether a proxy may pass a request to either broker group. It does so for a receive, also one
// that names a group, because that group may have no readable queue of the topic.
func goesToAnyGroup(q *request) bool {
	return q.door == atGRPC && q.kind.method.Name() == "ReceiveMessage"
}

// goesToSecondGroup reports whether a proxy passes a request to the second broker group. A call of gRPC about a
// lease names its broker group only in the receipt handle.
func goesToSecondGroup(q *request) bool {
	isHandleOfSecondGroup := func(v *value) bool {
		handle, err := receipt.Parse(v.text)
		return err == nil && handle.BrokerName == secondGroup
	}
	if q.door == atGRPC && slices.ContainsFunc(q.parts(), isHandleOfSecondGroup) {
		return true
	}
	return q.names(secondGroup) && (q.door == atProxy || q.door == atGRPC)
}

// nameIn returns the name of a resource in a call or in its queue. Of repeated fields, protobuf takes the last.
func nameIn(call *value, resource string) (name string) {
	for _, item := range call.items {
		switch item.name {
		case "message_queue":
			name = cmp.Or(nameIn(item, resource), name)
		case resource:
			for _, part := range item.items {
				if part.name == "name" {
					name = part.flat()
				}
			}
		}
	}
	return name
}

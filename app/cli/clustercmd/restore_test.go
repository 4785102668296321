package clustercmd

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// withOrders runs a test on the broker groups a and b. Each has two messages of Both, of which the
// consumer group billing has read one.
func withOrders(t *testing.T, test func(s *shell, a, b string)) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s, a, b := startTwoGroups(t)
		s.mqadmin("updateSubGroup -c DefaultCluster -g billing -r 3")
		for name, addr := range map[string]string{"a": a, "b": b} {
			s.OK(addr, code.SendMessage, testcluster.Send("Both", 0), []byte(name+"1"))
			s.OK(addr, code.SendMessage, testcluster.Send("Both", 0), []byte(name+"2"))
			s.OK(addr, code.UpdateConsumerOffset, testcluster.Commit("billing", "Both", 0, 1), nil)
		}
		time.Sleep(10 * time.Second)
		test(s, a, b)
	})
}

// prints runs a command that must succeed, and matches its output.
func (s *shell) prints(line, pattern string) {
	s.t.Helper()
	out := s.ok(line, "")
	if !regexp.MustCompile(pattern).MatchString(out) {
		s.t.Errorf("%s prints\n%s\nwhich lacks %s", line, out, pattern)
	}
}

// reads compares the sorted bodies that castor consume prints.
func (s *shell) reads(args, want string) {
	s.t.Helper()
	bodies := strings.Fields(s.ok("consume "+args, ""))
	slices.Sort(bodies)
	check.Equal(s.t, "the messages of "+args, strings.Join(bodies, " "), want)
}

// followWayOn runs a restoration that is refused, and then the commands that it prints.
func (s *shell) followWayOn(line string) {
	s.t.Helper()
	exit, _, stderr := s.run(line, "")
	commands := regexp.MustCompile(`(?m)^  (mqadmin|castor) (.*)$`).FindAllStringSubmatch(stderr, -1)
	if exit != 1 || len(commands) < 2 || !strings.Contains(stderr, "nothing was changed") {
		s.t.Fatalf("%s: exit code %d, stderr %s", line, exit, stderr)
	}
	for _, command := range commands {
		if command[1] == "mqadmin" {
			s.mqadmin(command[2])
		} else {
			s.ok(command[2], "")
		}
	}
}

func TestRestoreUndoesEachWayToDeleteATopic(t *testing.T) {
	withOrders(t, func(s *shell, a, b string) {
		s.prints("topic restore", "^Nothing was found")
		s.fails("topic restore Both", "", "no deletion of Topic:Both is kept")
		s.mqadmin("deleteTopic -c DefaultCluster -t Both")
		s.prints("topic restore", `\nBoth +[0-9a-f]{8} +deleted +\S+ +4 +2 .* a,b\n$`)
		s.fails("topic restore Both -id 0", "", "no such deletion")
		s.fails("topic restore Both -broker c", "", `no broker group "c"`)
		s.fails("topic restore -id 0", "", "need the name")
		s.fails("topic restore a,b", "", "has the character")
		s.fails("topic restore Both OnB", "", "unexpected argument")
		s.prints("topic restore Both", "a: restored, with 2 of 2 messages\n  b: restored, .*\n")
		s.reads("Both", "a1 a2 b1 b2")
		s.prints("topic restore Both", "a: was restored already")

		time.Sleep(time.Second)
		for _, addr := range []string{a, b} { // These are the requests of Apache's tool.
			s.OK(addr, code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "Both"}, nil)
		}
		s.OK(s.Names, code.DeleteTopicInNamesrv, &header.DeleteTopicFromNamesrvRequest{Topic: "Both"}, nil)
		var plan adminclient.RestorePlan
		check.NoError(s.t, json.Unmarshal([]byte(s.ok("topic restore Both -json", "")), &plan))
		check.Equal(s.t, "restored messages", plan.Selected().RestoredMessages, 4)

		s.mqadmin("emptyTopic -c DefaultCluster -t Both")
		s.prints("topic restore Both", "^Topic:Both, emptied at")
		s.reads("Both -group billing", "a2 b2")
	})
}

func TestRestoreBringsBackAGroupWithItsTopics(t *testing.T) {
	withOrders(t, func(s *shell, a, _ string) {
		for _, topic := range []string{"%RETRY%billing", "%DLQ%billing"} {
			s.OK(a, code.UpdateAndCreateTopic, testcluster.NewTopic(topic, 1), nil)
			s.OK(a, code.SendMessage, testcluster.Send(topic, 0), []byte("done"))
			s.OK(a, code.SendMessage, testcluster.Send(topic, 0), []byte("open"))
			s.OK(a, code.UpdateConsumerOffset, testcluster.Commit("billing", topic, 0, 1), nil)
		}
		for _, flags := range []string{"", " -r true"} {
			time.Sleep(10 * time.Second)
			s.mqadmin("deleteSubGroup -c DefaultCluster -g billing" + flags)
			s.prints("consumer restore", `^NAME.*\nbilling .* a,b\n$`)
			check.Equal(s.t, "a retry topic is listed", strings.Contains(s.ok("topic restore", ""), "%RETRY%"), false)
			out := s.ok("consumer restore billing", "")
			check.Equal(s.t, "a loss of offsets in "+out, strings.Contains(out, "The offsets in"), false)
		}
		s.reads("Both -group billing", "a2 b2")
		s.reads("%RETRY%billing -group billing", "open")
		s.reads("%DLQ%billing -group billing", "open")
		s.adminShows("getConsumerConfig -g billing", `retryMaxTimes += +3`)
	})
}

func TestRestoreRefusesANameInUseAndSaysHowToGoOn(t *testing.T) {
	withOrders(t, func(s *shell, _, b string) {
		s.mqadmin("deleteTopic -c DefaultCluster -t Both")
		time.Sleep(time.Second)
		s.OK(b, code.UpdateAndCreateTopic, testcluster.NewTopic("Both", 1), nil)
		s.OK(b, code.SendMessage, testcluster.Send("Both", 0), []byte("new"))
		s.fails("topic restore Both", "", "b: the topic Both exists again")
		s.AwaitRoute("Both")
		s.reads("Both", "new")
		s.followWayOn("topic restore Both")
		s.reads("Both", "a1 a2 b1 b2 new")
		s.prints("topic restore", `Nothing was found`)
	})
}

func TestRestoreOfAGroupThatAConsumerHasCreatedAgain(t *testing.T) {
	withOrders(t, func(s *shell, a, _ string) {
		s.mqadmin("deleteSubGroup -c DefaultCluster -g billing")
		time.Sleep(5 * time.Minute)
		s.OK(a, code.PullMessage, testcluster.Pull("billing", "Both", 0, 1), nil)
		s.OK(a, code.UpdateConsumerOffset, testcluster.Commit("billing", "Both", 0, 2), nil)
		time.Sleep(10 * time.Second)
		s.followWayOn("consumer restore billing")
		s.reads("Both -group billing", "a2 b2")
	})
}

func TestRestoreNamesAGroupThatIsDownAndFinishesLater(t *testing.T) {
	withOrders(t, func(s *shell, _, _ string) {
		s.mqadmin("deleteTopic -c DefaultCluster -t Both")
		time.Sleep(time.Second)
		s.Crash(s.Brokers[1])
		for _, line := range []string{"topic restore", "topic restore Both", "topic restore Both"} {
			exit, _, stderr := s.run(line, "")
			if exit != incompleteCode || !strings.Contains(stderr, " b (") || !strings.Contains(stderr, "again later") {
				s.t.Errorf("%s: exit code %d, stderr %q", line, exit, stderr)
			}
		}
		s.Restart(s.Brokers[1])
		time.Sleep(time.Minute)
		s.prints("topic restore Both", "b: restored, with 2 of 2")
		s.reads("Both -group billing", "a2 b2")
	})
}

func TestRestoreOfStaticAndOrderedTopics(t *testing.T) {
	withOrders(t, func(s *shell, _, _ string) {
		s.mqadmin("updateStaticTopic -c DefaultCluster -t Fixed -qn 2")
		time.Sleep(time.Second)
		s.ok("produce Fixed -json", `{"body":"1","orderingKey":"x"}`+"\n"+`{"body":"2","orderingKey":"y"}`)
		s.mqadmin("remappingStaticTopic -b b -t Fixed")
		time.Sleep(time.Second)
		s.ok("produce Fixed", "3\n")
		s.mqadmin("deleteTopic -c DefaultCluster -t Fixed")
		s.ok("topic restore Fixed", "")
		s.ok("produce Fixed", "4\n")
		s.reads("Fixed", "1 2 3 4")

		s.mqadmin("updateTopic -c DefaultCluster -t Sorted -r 2 -w 2 -o true")
		s.mqadmin("deleteTopic -c DefaultCluster -t Sorted")
		s.prints("topic restore Sorted", "mqadmin updateOrderConf -t Sorted -m put -v 'a:2;b:2'\n")
		s.mqadmin("updateOrderConf -t Sorted -m put -v a:2;b:2")
		s.prints("topic restore Sorted", `already, with 0 of 0 messages\n$`)
	})
}

// interposed is a transport that lets a test answer a request in place of the server.
type interposed struct {
	adminclient.Transport
	before interposer
}

// interposer returns neither a reply nor an error to pass a request on.
type interposer func(addr string, rc code.Request, data []byte) (*remoting.Reply, error)

func (i interposed) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	reply, err := i.before(addr, rc, data)
	if reply != nil || err != nil {
		return reply, err
	}
	return i.Transport.Call(ctx, addr, rc, h, data)
}

// restoreThrough restores a subject through an interposed transport.
func (s *shell) restoreThrough(subject string, before interposer) (_ *adminclient.RestorePlan, percents []int64) {
	s.t.Helper()
	client := adminclient.New(adminclient.Config{
		NameServers: []string{s.Names}, Transport: interposed{s.Transport, before},
	})
	plan := check.Must(client.PlanRestore(s.t.Context(), adminclient.RestoreQuery{Subject: subject}))
	progress := func(p adminclient.DeletionPart) { percents = append(percents, p.Percent) }
	check.NoError(s.t, client.Restore(s.t.Context(), plan, progress))
	return plan, percents
}

func TestRestoreLeavesOutAGroupThatRefuses(t *testing.T) {
	withOrders(t, func(s *shell, a, b string) {
		s.OK(a, code.UpdateAndCreateTopic, testcluster.NewTopic("%DLQ%billing", 1), nil)
		s.mqadmin("deleteSubGroup -c DefaultCluster -g billing -r true")
		refuse := func(addr string, rc code.Request, data []byte) (*remoting.Reply, error) {
			switch {
			case addr == b && rc == code.ListDeletions:
				return nil, &adminclient.ResponseError{Code: code.RequestCodeNotSupported}
			case rc == code.UndoDeletion && strings.Contains(string(data), "DLQ"):
				return nil, &adminclient.ResponseError{Code: code.SystemError, Remark: "no room"}
			}
			return nil, nil
		}
		plan, _ := s.restoreThrough("Group:billing", refuse)
		gaps := adminclient.DescribeGaps(plan.Gaps)
		check.Equal(s.t, gaps, regexp.MustCompile(`^b \(.*needs Castor\), a \(.*no room`).MatchString(gaps), true)
		check.Equal(s.t, "the group whose topic has failed", plan.Selected().State, "kept")
	})
}

func TestRestoreFollowsAFailover(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := start(t, testcluster.Options{Controllers: 1, Brokers: 3})
		s.mqadmin("updateTopic -c DefaultCluster -t Orders -r 1 -w 1")
		s.AwaitRoute("Orders")
		s.ok("produce Orders", "1\n2\n")
		s.mqadmin("deleteTopic -c DefaultCluster -t Orders")
		crashed := false
		// The master says that it has begun, and then dies.
		crash := func(addr string, rc code.Request, data []byte) (*remoting.Reply, error) {
			if rc != code.UndoDeletion || crashed {
				return nil, nil
			}
			crashed = true
			s.Crash(s.Brokers[slices.IndexFunc(s.Brokers, func(b *testcluster.Server) bool { return b.Addr == addr })])
			reply := new(remoting.Reply)
			reply.Body = append([]byte(`{"state":"restoring","percent":40,`), data[1:]...)
			return reply, nil
		}
		plan, percents := s.restoreThrough("Topic:Orders", crash)
		check.Equal(t, "the outcome", fmt.Sprint(plan.Done(), plan.Gaps, percents), "true [] [40]")
		s.reads("Orders", "1 2")
	})
}

func TestRestoreNeedsTheRightToDelete(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := start(t, testcluster.Options{Brokers: 1, Keys: testcluster.Keys{
			"authenticationEnabled": "true", "authorizationEnabled": "true",
			"initAuthenticationUser": `{"username":"root","password":"root-secret"}`,
		}})
		login := func(user string) { s.env["ROCKETMQ_ACCESS_KEY"], s.env["ROCKETMQ_SECRET_KEY"] = user, user+"-secret" }
		login("root")
		for _, topic := range []string{"Ours", "Shown", "Theirs"} {
			s.mqadmin("updateTopic -c DefaultCluster -t " + topic)
			s.mqadmin("deleteTopic -c DefaultCluster -t " + topic)
		}
		s.mqadmin("createUser -c DefaultCluster -u team -p team-secret")
		s.mqadmin("createAcl -c DefaultCluster -s User:team -r Topic:Ours -a Get,Delete -d Allow")
		s.mqadmin("createAcl -c DefaultCluster -s User:team -r Topic:Shown -a Get -d Allow")
		login("team")
		check.Equal(t, "another tenant's topic is listed", strings.Contains(s.ok("topic restore", ""), "Theirs"), false)
		s.fails("topic restore Theirs", "", "no deletion")
		s.fails("topic restore Shown", "", "no permission")
		s.ok("topic restore Ours", "")
	})
}

func TestRestoreTakesTheRequestsToAllReplicasAsOneDeletion(t *testing.T) {
	withOrders(t, func(s *shell, a, b string) {
		send := func(addr, text string) {
			h := &header.SendMessageRequestV2{
				ProducerGroup: "p", Topic: "Both", DefaultTopic: "TBW102", DefaultTopicQueueNums: 4,
			}
			s.OK(addr, code.SendMessageV2, h, []byte(text))
		}
		for i, addr := range []string{a, a, b, a} {
			s.mqadmin("deleteTopic -c DefaultCluster -t Both")
			time.Sleep(100 * time.Millisecond)
			send(addr, fmt.Sprint("x", i))
		}
		time.Sleep(time.Minute)
		s.prints("topic restore", `^NAME.*\nBoth .* a,b\n$`)
		s.ok("topic restore Both", "")
		s.reads("Both", "a1 a2 b1 b2 x0 x1 x2 x3")
		s.prints("topic restore Both", "a: was restored already, with 2 of 2")

		for _, text := range []string{"y", "z"} { // These deletions are far apart.
			s.mqadmin("deleteTopic -c DefaultCluster -t Both")
			time.Sleep(time.Minute)
			send(a, text)
		}
		s.ok("topic restore Both", "")
		s.reads("Both", "y z")
	})
}

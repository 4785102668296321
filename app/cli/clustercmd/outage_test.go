package clustercmd

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/static"
	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// startTwoGroups starts the broker groups a and b. The topic Both is on both, and OnB on the second.
func startTwoGroups(t *testing.T) (s *shell, a, b string) {
	s = start(t, testcluster.Options{})
	a = s.AddBroker(testcluster.Keys{"brokerName": "a"}).Addr
	b = s.AddBroker(testcluster.Keys{"brokerName": "b"}).Addr
	s.OK(a, code.UpdateAndCreateTopic, testcluster.NewTopic("Both", 1), nil)
	s.OK(b, code.UpdateAndCreateTopic, testcluster.NewTopic("Both", 1), nil)
	s.OK(b, code.UpdateAndCreateTopic, testcluster.NewTopic("OnB", 1), nil)
	s.adminShows("topicRoute -t Both", `(?s)"a".*"b"`)
	s.AwaitRoute("OnB")
	s.ok("produce OnB -key k", "1\n2\n3\n")
	s.ok("consume OnB -g billing -count 1", "")
	return s, a, b
}

func TestAFirstReadStartsItsGroupOnEveryBrokerGroup(t *testing.T) {
	s, a, b := startTwoGroups(t)
	for _, addr := range []string{a, b} {
		s.OK(addr, code.SendMessage, testcluster.Send("Both", 0), []byte("x"))
	}
	s.ok("consume Both -g audit -count 1", "")
	for _, addr := range []string{a, b} {
		s.OK(addr, code.QueryConsumerOffset, &header.QueryConsumerOffsetRequest{
			ConsumerGroup: "audit", Topic: "Both", SetZeroIfNotFound: header.Some(false),
		}, nil)
	}
}

// adminShows waits until the outputs of an mqadmin command match a pattern, whatever its exit code.
func (s *shell) adminShows(line, pattern string) (text string) {
	s.t.Helper()
	check.Until(s.t, line+" prints "+pattern, func() (any, bool) {
		var out strings.Builder
		s.runMqadmin(line, &out, &out)
		text = out.String()
		return text, regexp.MustCompile(pattern).MatchString(text)
	})
	return text
}

func (s *shell) warns(line, input, want string) {
	s.t.Helper()
	if _, _, stderr := s.run(line, input); !strings.Contains(stderr, want) {
		s.t.Errorf("%s: stderr %q, want %q", line, stderr, want)
	}
}

func TestProgressDoesNotDependOnRetryTopics(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s, a, _ := startTwoGroups(t)
		s.adminShows("consumerProgress", `(?m)^billing .* 2$`)
		for _, name := range []string{"billing", "billing_OnB"} {
			s.OK(a, code.UpdateAndCreateTopic, testcluster.NewTopic(message.RetryPrefix+name, 1), nil)
			s.AwaitRoute(message.RetryPrefix + name)
		}
		s.adminShows("consumerProgress -g billing", "Diff Total: 2")
		s.adminShows("consumerProgress -g billing -t OnB", "Diff Total: 2")
		list := s.adminShows("consumerProgress", `(?m)^billing .* 2$`)
		check.Equal(t, "a POP retry topic is listed as a group", strings.Contains(list, "billing_OnB"), false)
		s.warns("find k -g biling", "", `there is no consumer group "biling" (did you mean "billing"?)`)
	})
}

func TestProgressOutlastsAnUnrelatedBroker(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s, _, b := startTwoGroups(t)
		s.ok("consume OnB -g audit -count 2", "")
		for _, group := range []string{"audit", "billing"} {
			s.OK(b, code.UpdateAndCreateTopic, testcluster.NewTopic(message.RetryPrefix+group, 1), nil)
			s.AwaitRoute(message.RetryPrefix + group)
		}
		mute := check.Must(s.Net.Listen("127.0.0.1:0"))
		defer func() { check.NoError(t, mute.Close()) }()
		go func() { // It ends every connection at once.
			for conn, err := mute.Accept(); err == nil; conn, err = mute.Accept() {
				_ = conn.Close()
			}
		}()
		addr := mute.Addr().String()
		s.OK(s.Names, code.RegisterBroker, &header.RegisterBrokerRequest{
			ClusterName: "DefaultCluster", BrokerName: "c", BrokerAddr: addr, HAServerAddr: addr,
		}, nil)
		for line, want := range map[string]string{
			"consumerProgress -g billing": "Diff Total: 2", "consumerProgress": `(?ms)^audit .* 1$.*^billing .* 2$`,
		} {
			var out, stderr strings.Builder
			exit := s.runMqadmin(line, &out, &stderr)
			if exit != 0 || !regexp.MustCompile(want).MatchString(out.String()) ||
				strings.Count(stderr.String(), "c does not answer") != 1 {
				t.Errorf("%s: exit code %d, output %q, warnings %q", line, exit, &out, &stderr)
			}
		}
	})
}

func TestProgressWarnsOfARefusalByAnUnrelatedBroker(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s, _, b := startTwoGroups(t)
		s.OK(b, code.UpdateAndCreateTopic, testcluster.NewTopic(message.RetryPrefix+"billing", 1), nil)
		s.AwaitRoute(message.RetryPrefix + "billing")
		// The name server stands for the broker c, because it refuses the request for offsets.
		s.OK(s.Names, code.RegisterBroker, &header.RegisterBrokerRequest{
			ClusterName: "DefaultCluster", BrokerName: "c", BrokerAddr: s.Names, HAServerAddr: s.Names,
		}, nil)
		var out, stderr strings.Builder
		exit := s.runMqadmin("consumerProgress -g billing", &out, &stderr)
		if exit != 0 || !strings.Contains(out.String(), "Diff Total: 2") ||
			!strings.Contains(stderr.String(), "the offsets of billing on c are left out") {
			t.Errorf("exit code %d, output %q, warnings %q", exit, &out, &stderr)
		}
	})
}

func TestProgressListOmitsSystemGroups(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s, _, _ := startTwoGroups(t)
		s.ok("consume OnB -g TOOLS_CONSUMER -count 1", "")
		s.adminShows("consumerProgress -g TOOLS_CONSUMER", "Diff Total: 2")
		list := s.adminShows("consumerProgress", `(?m)^billing .* 2$`)
		check.Equal(t, "a system group is listed", strings.Contains(list, "TOOLS_CONSUMER"), false)
	})
}

func TestCommandsNameAStoppedGroup(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s, _, _ := startTwoGroups(t)
		s.Crash(s.Brokers[1])
		const stopped = "no broker of b is running"
		for _, line := range []string{"consumerProgress -g billing", "queryMsgByKey -t Both -k k"} {
			s.adminShows(line, stopped+", so the result may be incomplete")
		}
		s.adminShows("updateSubGroup -c DefaultCluster -g billing -s true",
			stopped+"; the change has reached a, but not b")
		s.adminShows("resetOffsetByTime -g billing -t Both -s now", stopped+"; the change has reached a, but not b")
		s.fails("consume OnB", "", stopped)
		s.fails("produce OnB", "x\n", "castor topic create makes one")
		s.warns("produce Both", "x\n", stopped)
		s.fails("produce Both -ordering-key k", "x\n", "cannot be chosen: "+stopped)
		s.ok("produce Both -ordering-key k -without b", "x\n")
	})
}

func TestKeysOfAStaticTopicKeepTheirQueues(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s, _, _ := startTwoGroups(t)
		client := adminclient.New(adminclient.Config{NameServers: []string{s.Names}, Transport: s.Transport})
		_, err := static.Apply(t.Context(), client, static.Change{
			Topic: "S", Groups: []string{"a", "b"},
			Plan: func(l *static.Layout, _ int64) ([]static.Queue, error) {
				return l.Grow(2, []string{"a", "b"})
			},
		})
		check.NoError(t, err)
		s.adminShows("topicRoute -t S", `(?s)"a".*"b"`)
		s.Crash(s.Brokers[1])
		s.adminShows("topicStatus -t S", "no broker of b is running")
		var failures []string
		for _, key := range []string{"0", "1", "2", "3", "4", "5", "6", "7"} {
			if exit, _, stderr := s.run("produce S -ordering-key "+key, "x\n"); exit != 0 {
				failures = append(failures, stderr)
			}
		}
		if len(failures) == 0 || len(failures) == 8 || !strings.Contains(failures[0], "of the logical queue") {
			t.Errorf("the failures are %q", failures)
		}
	})
}

func TestConsumeAfterAResetHasNoWarning(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s, _, _ := startTwoGroups(t)
		s.mqadmin("resetOffsetByTime -g billing -t OnB -s 0")
		exit, stdout, stderr := s.run("consume OnB -g billing", "")
		check.Equal(t, "the result", fmt.Sprint(exit, stdout, stderr), "01\n2\n3\n")
		s.ok("produce OnB -json", `{"body":"odd","tag":"a|b"}`)
		s.fails("consume OnB -tag a|b", "", "separate tags with ||")
		check.Equal(t, "a tag that looks like a list", s.ok("consume OnB -tag a|b||", ""), "odd\n")
		s.fails("consume OnB -tag ||", "", "no tag between")
		s.warns("produce OnB -json", `{"body":"x","tag":"Paid "}`, `no filter can select the tag "Paid "`)
	})
}

func TestCommandsNameAGroupWithoutAMaster(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s, _, _ := startTwoGroups(t)
		s.AddBroker(testcluster.Keys{"brokerName": "b", "brokerId": "1", "brokerRole": "SLAVE"})
		s.adminShows("clusterList", `(?m)^DefaultCluster +b +1 `)
		s.Crash(s.Brokers[1])
		s.adminShows("consumerProgress -g billing", "b has no master, so the result may be incomplete")
		s.warns("consume Both", "", "b has no master")
		s.fails("produce Both -json", `{"body":"x","orderingKey":"k"}`+"\n", "cannot be chosen: b has no master")
		s.fails("produce Both -ordering-key k -without b", "x\n", "cannot be chosen: b has no master")
		s.ok("produce Both", "without a key\n")
	})
}

func TestReplicasAnswerWhileNoGroupHasAMaster(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		d := &daily{shell: start(t, testcluster.Options{FixedPorts: true})}
		master := d.AddBroker(testcluster.Keys{"brokerName": "a", "brokerRole": "SYNC_MASTER"})
		d.AddBroker(testcluster.Keys{"brokerName": "a", "brokerId": "1", "brokerRole": "SLAVE"})
		d.adminShows("clusterList", `(?m)^DefaultCluster +a +1 `)
		time.Sleep(time.Minute) // The slave connects.
		d.expect("topic create T -queues 1", 0)
		d.ok("produce T", "1\n2\n3\n")
		d.ok("consume T -g billing -count 1", "")
		time.Sleep(time.Minute) // The slave gets the offset.
		d.Crash(master)
		d.await("topic list", "a has no master")

		d.expect("topic list", 3, "^T NORMAL >=1 >=3 ")
		d.expect("topic show T", 3, "^Messages: >=3$", "^billing ", "a has no master")
		d.expect("topic show Other", 3, "may exist")
		d.expect("consumer list", 3, "^billing .* T$", "a has no master")
		d.expect("consumer show billing", 3, "^Enabled: yes$", "a has no master")
		d.expect("topic delete T -yes", 1, "a has no master")
	})
}

func TestProduceKeepsKeysBesideAnActingMaster(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := start(t, testcluster.Options{
			Keys:      testcluster.Keys{"enableSlaveActingMaster": "true"},
			NamesKeys: testcluster.Keys{"supportActingMaster": "true"},
		})
		for _, name := range []string{"a", "b"} {
			addr := s.AddBroker(testcluster.Keys{"brokerName": name}).Addr
			s.OK(addr, code.UpdateAndCreateTopic, testcluster.NewTopic("Both", 1), nil)
		}
		slave := s.AddBroker(testcluster.Keys{"brokerName": "b", "brokerId": "1", "brokerRole": "SLAVE"}).Addr
		s.OK(slave, code.UpdateAndCreateTopic, testcluster.NewTopic("Both", 1), nil)
		s.adminShows("clusterList", `(?m)^DefaultCluster +b +1 `)
		s.Crash(s.Brokers[1])
		s.adminShows("topicRoute -t Both", `0"?: ?"`+regexp.QuoteMeta(slave))
		s.fails("produce Both -json", `{"body":"x","orderingKey":"k"}`+"\n", "cannot be chosen: b has no master")
	})
}

func TestANameServerWithoutBrokersDeniesNoTopic(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := start(t, testcluster.Options{})
		for _, line := range []string{"produce Orders", "consume Orders", "find k -topic Orders"} {
			s.fails(line, "x\n", "the name server knows no broker")
		}
		s.AddBroker(nil)
		s.AwaitRoute(dev.Group)
		s.topics("Orders") // As if the broker had registered just after the first lookup.
		client := adminclient.New(adminclient.Config{NameServers: []string{s.Names}, Transport: s.Transport})
		check.Equal(t, "the error", (&tool{client: client}).missingTopic(t.Context(), "Orders", "; advice").Error(),
			`the name server has only just learned of the topic "Orders"; try again`)
	})
}

func TestStatusMissesANameServerThatOnlyTheBrokersName(t *testing.T) {
	withNeighbor(t, func(d *daily) {
		const gone = "127.0.0.1:9"
		d.OK(d.groups["a"].Addr, code.UpdateBrokerConfig, nil, []byte("namesrvAddr="+d.Names+";"+gone))
		d.await("status -no-probes", "CastorProcessDown: "+gone)
		d.OK(d.groups["a"].Addr, code.UpdateBrokerConfig, nil, []byte("namesrvAddr="+d.Names))
		d.expect("status -no-probes", 0, "!CastorProcessDown")
	})
}

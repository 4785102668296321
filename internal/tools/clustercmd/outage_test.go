package clustercmd

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/internal/tools/admin"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// startTwoGroups starts the broker groups a and b. The topic Both is on both, and OnB on the second.
func startTwoGroups(t *testing.T) (s *shell, a, b string) {
	t.Parallel()
	s = start(t, testcluster.Options{})
	a = s.AddBroker(testcluster.Keys{"brokerName": "a"}).Addr
	b = s.AddBroker(testcluster.Keys{"brokerName": "b"}).Addr
	s.OK(a, code.UpdateAndCreateTopic, testcluster.NewTopic("Both", 1), nil)
	s.OK(b, code.UpdateAndCreateTopic, testcluster.NewTopic("Both", 1), nil)
	s.OK(b, code.UpdateAndCreateTopic, testcluster.NewTopic("OnB", 1), nil)
	s.adminShows("topicRoute -t Both", `(?s)"a".*"b"`)
	s.mqadmin("topicRoute -t OnB")
	s.ok("produce OnB -key k", "1\n2\n3\n")
	s.ok("consume OnB -g billing -count 1", "")
	return s, a, b
}

// adminShows waits until the outputs of an mqadmin command match a pattern, whatever its exit code.
func (s *shell) adminShows(line, pattern string) (text string) {
	s.t.Helper()
	check.Succeeds(s.t, func() error {
		var out strings.Builder
		admin.Main(s.t.Context(), strings.Fields(line+" -n "+s.Names), &out, &out)
		if text = out.String(); !regexp.MustCompile(pattern).MatchString(text) {
			return fmt.Errorf("%s printed %s", line, text)
		}
		return nil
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
	s, a, _ := startTwoGroups(t)
	s.adminShows("consumerProgress", `(?m)^billing .* 2$`)
	for _, name := range []string{"billing", "billing_OnB"} {
		s.OK(a, code.UpdateAndCreateTopic, testcluster.NewTopic(message.RetryPrefix+name, 1), nil)
		s.mqadmin("topicRoute -t " + message.RetryPrefix + name)
	}
	s.adminShows("consumerProgress -g billing", "Diff Total: 2")
	s.adminShows("consumerProgress -g billing -t OnB", "Diff Total: 2")
	list := s.adminShows("consumerProgress", `(?m)^billing .* 2$`)
	check.Equal(t, "a POP retry topic is listed as a group", strings.Contains(list, "billing_OnB"), false)
	s.warns("find k -g biling", "", `there is no consumer group "biling" (did you mean "billing"?)`)
}

func TestCommandsNameAStoppedGroup(t *testing.T) {
	s, _, _ := startTwoGroups(t)
	s.Crash(s.Brokers[1])
	const stopped = "no broker of b is running"
	for _, line := range []string{
		"consumerProgress -g billing", "queryMsgByKey -t Both -k k", "resetOffsetByTime -g billing -t Both -s now",
	} {
		s.adminShows(line, stopped+", so the result may be incomplete")
	}
	s.fails("consume OnB", "", stopped)
	s.fails("produce OnB", "x\n", "mqadmin updateTopic creates one")
	s.warns("produce Both", "x\n", stopped)
}

func TestCommandsNameAGroupWithoutAMaster(t *testing.T) {
	s, _, _ := startTwoGroups(t)
	s.AddBroker(testcluster.Keys{"brokerName": "b", "brokerId": "1", "brokerRole": "SLAVE"})
	s.adminShows("clusterList", `(?m)^DefaultCluster +b +1 `)
	s.Crash(s.Brokers[1])
	s.adminShows("consumerProgress -g billing", "b has no master, so the result may be incomplete")
	s.warns("consume Both", "", "b has no master")
	s.fails("produce Both -json", `{"body":"x","orderingKey":"k"}`+"\n", "cannot be chosen: b has no master")
	s.ok("produce Both", "without a key\n")
}

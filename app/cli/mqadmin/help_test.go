package mqadmin

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
	"github.com/castor-mq/castor/remoting/code"
)

func TestEveryHelpTextHasAnExampleThatParses(t *testing.T) {
	for _, c := range commands() {
		help, _, err := runLine(t, c.name+" -h", nil)
		_, example, _ := strings.Cut(help, "\nExample:\n")
		lines := manual.Commands(map[string]string{c.name: "```\n" + example + "```"})
		if err != nil || len(lines) != 1 || len(lines[0].Args) < 2 {
			t.Errorf("%s: %v, example %q", c.name, err, example)
			continue
		}
		if _, warnings, err := parse(findCommand(lines[0].Args[0]), lines[0].Args[1:]); err != nil || warnings != nil {
			t.Errorf("%v: error %v, warnings %q", lines[0], err, warnings)
		}
	}
}

func TestMistypedNamesGetASuggestion(t *testing.T) {
	for line, want := range map[string]string{
		"topicLsit": `"topicList"?`, "consumerProgres": `"consumerProgress"?`,
		"topicRoute --tpoic=T": `"--topic"?`, "topicRoute -T T": `"-t"?`,
	} {
		if _, _, err := runLine(t, line, nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestDestructiveCommandsAskFirst(t *testing.T) {
	refused := &refusal{code: code.SystemError, remark: "down"}
	for line, want := range map[string]string{
		"deleteTopic -c C -t T":                      "T has an unknown number of messages",
		"emptyTopic -c C -t T":                       "T has an unknown number of messages",
		"deleteSubGroup -c C -g G -r true":           "G loses its settings and its offsets. Its retries and",
		"resetOffsetByTime -g G -t T -s -1h":         "G loses its offsets in T. The effect is unknown",
		"skipAccumulatedMessage -g G -t T":           "G loses its offsets in T",
		"cloneGroupOffset -s A -d B -t T":            "B loses its own offsets",
		"cleanBrokerMetadata -bn b":                  "the whole broker group b",
		"cleanBrokerMetadata -bn b -b 2":             "the replicas 2 of b",
		"electMaster -bn b -b 2 -l":                  "replica 2 of b lacks are lost",
		"electMaster -bn b -b 2":                     "",
		"updateOrderConf -t T -m delete":             "fixed queue list",
		"updateOrderConf -t T -m get":                "",
		"reviveSite -a h:1 -z east":                  "zone east are lost",
		"reviveQuorum -a h:1":                        "reach h:1 are lost",
		"giveUpColdObject -b h:1 -k K":               "object K",
		"takeOverColdObjects -b h:1":                 "h:1 will delete",
		"deleteUser -c C -u U":                       "user U",
		"deleteAcl -c C -s User:U":                   "all resources",
		"deleteQuota -c C -s User:U":                 "quotas of User:U",
		"deleteKvConfig -s N -k K":                   "K in the namespace N",
		"deleteExpiredCommitLog":                     "not consumed",
		"dismissDeadLetters -g G":                    "unknown number of dead letters of G",
		"finishUpgrade":                              "earlier release",
		"joinCluster -b B -t A":                      "of A replace those with the same names on B",
		"assignBrokerName -b B -a h:1":               "with the name B",
		"dismissConflicts":                           "second history",
		"cleanUnusedTopic":                           "are deleted",
		"deleteKvConfig -s N -k K --yes":             "not asked",
		"updateKvConfig -s N -k K -v V":              "not asked",
		"resetOffsetByTime -g G -t T -s 0 -b h -q 1": "in queue 1",
	} {
		answers, question := responses{code.GetRouteInfoByTopic: refused}, "not asked"
		if want == question {
			answers = responses{code.DeleteKVConfig: nil, code.PutKVConfig: nil, code.GetKVConfig: refused}
		}
		_, _, err := withTool(t, answers, func(tool *tool) error { // Any other request fails the test.
			tool.ask = func(_ context.Context, loss func() string) error {
				question = loss()
				return cli.ErrDeclined
			}
			return tool.start(strings.Fields(line))
		})
		if !strings.Contains(question, want) || (want == "") != (question == "") ||
			errors.Is(err, cli.ErrDeclined) == (want == "not asked") {
			t.Errorf("%s: question %q, error %v", line, question, err)
		}
	}
}

func TestRequestsOutlastAnElectionOfControllers(t *testing.T) {
	leaderless := *quorum
	leaderless.ControllerLeaderAddress = ""
	run := func(answers responses, step time.Duration, waits int) (*servers, error) {
		_, s, err := withTool(t, answers, func(tool *tool) error {
			go func(c *clock.Manual) {
				for range waits {
					c.BlockUntil(1)
					c.Advance(step)
				}
			}(tool.clock.(*clock.Manual))
			return tool.start(strings.Fields("cleanBrokerMetadata -a h:1 -bn b -b 2 -c C"))
		})
		return s, err
	}
	inTurn := func(answers ...any) any {
		return func(string, map[string]string) (next any) {
			next, answers = answers[0], answers[1:]
			return next
		}
	}
	s, err := run(responses{
		code.ControllerGetMetadataInfo: inTurn(quorum, &leaderless, quorum),
		code.CleanBrokerData:           inTurn(&refusal{code: code.ControllerNotLeader}, nil),
	}, time.Second, 2)
	if err != nil || strings.Count(s.stderr.String(), "waiting") != 1 {
		t.Errorf("error %v, stderr %q", err, &s.stderr)
	}
	_, err = run(responses{code.ControllerGetMetadataInfo: &leaderless}, electionTimeout, 1)
	if !strings.Contains(fmt.Sprint(err), "no controller leads") {
		t.Errorf("without a leader: %v", err)
	}
}

func TestUnknownMembersOfAFileAreNamed(t *testing.T) {
	for _, c := range []struct{ command, file, want string }{
		{"updateTopicList", `[{"topicName":"A","readQueueNum":2,"messageType":"FIFO"},{"readQueueNum":1}]`,
			`"readQueueNum" has no effect (did you mean "readQueueNums"?)|"messageType" has no effect; the members`},
		{"updateSubGroupList", `[{"groupName":"G","maxRetryTimes":3,"groupRetryPolicy":{"typ":"X"}}]`,
			`"maxRetryTimes" has no effect|(did you mean "type"?)`},
		{"updateTopicList", `{"topicConfigTable":{"A":{"prem":4}},"dataVersion":{"counter":1},"rocketmqVersion":"5"}`,
			`"prem" has no effect (did you mean "perm"?)`},
		{"updateTopicList", `{"topicConfigTabel":{}}`, `(did you mean "topicConfigTable"?)`},
		{"remappingStaticTopic -t T -mf", `{"brokerConfigs":{}}`, `"brokerConfigs" has no effect`},
	} {
		path := filepath.Join(t.TempDir(), "file")
		check.NoError(t, os.WriteFile(path, []byte(c.file), 0o600))
		if !strings.HasSuffix(c.command, "-mf") {
			c.command += " -f"
		}
		refused := &refusal{code: code.SystemError}
		_, s, _ := runLine(t, c.command+" "+path+" -b h:1", responses{
			code.UpdateAndCreateTopicList: nil, code.UpdateAndCreateSubscriptionGroupList: nil,
			code.GetAllTopicConfig: refused, code.GetBrokerClusterInfo: haClusters, code.GetRouteInfoByTopic: noTopic,
		})
		lines, want := strings.Split(strings.TrimSpace(s.stderr.String()), "\n"), strings.Split(c.want, "|")
		for i := range lines {
			if len(lines) != len(want) || !strings.Contains(lines[i], want[i]) {
				t.Fatalf("%s: got %q, want %q", c.file, lines, want)
			}
		}
	}
}

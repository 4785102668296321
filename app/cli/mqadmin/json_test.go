package mqadmin

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func takesJSON(c *command) bool {
	return slices.ContainsFunc(c.allOptions(), func(o option) bool { return o.long == "json" })
}

// The test in tests/cluster/admin runs every command that takes --json.
func TestEveryReadingCommandTakesJSON(t *testing.T) {
	shows := regexp.MustCompile(`^(Shows|Lists|Prints|Finds|Reads|Checks) `)
	for _, c := range commands() {
		if shows.MatchString(c.brief) && !c.onlyReads() {
			t.Errorf("%s seems to read, but its row in reaches does not say so", c.name)
		}
		if c.onlyReads() && !takesJSON(&c) {
			t.Errorf("%s reads, but does not take --json", c.name)
		}
	}
}

func TestJSONLeavesReleasedAbbreviations(t *testing.T) {
	for line, want := range map[string]string{
		"consumerStatus -g G --js": "map[g:G s:true]", "printMsg -t -j": "map[t:-j]", "topicList --j": "map[json:true]",
	} {
		words := strings.Fields(line)
		given, _, err := parse(findCommand(words[0]), words[1:])
		check.NoError(t, err)
		check.Equal(t, line, fmt.Sprint(given), want)
	}
}

func TestJSONOfAFailureShowsNothingAsHealthy(t *testing.T) {
	testdata := check.Must(filepath.Abs("testdata"))
	t.Chdir(t.TempDir()) // consumerStatus writes files there.
	check.NoError(t, os.Symlink(testdata, "testdata"))
	down := &refusal{code: code.SystemError, remark: "down"}
	two := onlineGroup
	two.ConnectionSet = []body.Connection{{ClientID: "a"}, {ClientID: "b"}}
	answers := responses{
		code.GetRouteInfoByTopic: route, code.GetBrokerHAStatus: down, code.GetAllSubscriptionGroupConfig: down,
		code.GetParentTopicInfo: down, code.GetLiteGroupInfo: down, code.SendMessageV2: down,
		code.ViewMessageByID: "VIEW_MESSAGE_BY_ID", code.QueryTopicConsumeByWho: down,
		code.GetConsumerConnectionList: two, code.GetConsumerRunningInfo: func(_ string, fields map[string]string) any {
			return map[string]any{"a": runningInfo, "b": down}[fields["clientId"]]
		},
	}
	for line, want := range map[string]string{
		"haStatus -b h:1": `^$`, "getConsumerConfig -g G": `^$`, "getLiteGroupInfo -p T -g G": `^$`,
		"getParentTopicInfo -p T": `^\[{"brokerName":"broker-a","error":".*down.*"}\]\n$`,
		"consumerStatus -g G":     `"rebalanced":null,"sameSubscriptions":null}\n$`,
		"clusterRT -a 1 -i 0":     `"failCount":1,"rtMs":null,"successCount":0}\]\n$`,

		"queryMsgById -t TopicTest -i 7F00000100009FCF000000000002C456": `"tracks":null}\]\n$`,
	} {
		_, _, textErr := runLine(t, line, answers)
		out, _, err := runLine(t, line+" --json", answers)
		if err == nil || err.Error() != fmt.Sprint(textErr) || !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("%s: %q and %v; the text fails with %v", line, out, err, textErr)
		}
	}
}

package admin

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// saveAsPowerShell writes a file in UTF-16.
func (c *cluster) saveAsPowerShell(name, text string) {
	var data []byte
	for _, unit := range utf16.Encode([]rune("\uFEFF" + text + "\r\n")) {
		data = append(data, byte(unit), byte(unit>>8))
	}
	check.NoError(c.t, os.WriteFile(filepath.Join(c.dir, name), data, 0o600))
}

func TestValuesThatMatchNothingAreNamed(t *testing.T) {
	c := start(t)
	c.createTopic("T")
	c.must("updateSubGroup -c DefaultCluster -g G", "success")
	c.must("createUser -b $BROKER -u ann -p pw", "success")
	c.saveAsPowerShell("list.json", `[{"groupName":"H","groupRetryPolicy":{"type":"EXPONENTIAL "}}]`)
	c.saveAsPowerShell("export.json", `{"subscriptionGroupTable":{"H":{"groupRetryPolicy":{"type":"EXP"}}}}`)
	c.saveAsPowerShell("names.json", `[{"topicName":"A","groupName":"A"},{"topicName":"B\nC"}]`)
	const acl, group = "createAcl -b $BROKER -s User:ann -a Pub -d Deny -r ", "updateSubGroup -b $BROKER -g H -p "
	for _, r := range [][2]string{
		{acl + "Topic:T;Topic:U", "can match nothing"},
		{acl + "Topic:T，Topic:U", "can match nothing"},
		{acl + ",", "names no resource"},
		{"explainAcl -b $BROKER -s User:ann -a Pub -r Topic:T;Topic:U", "can match nothing"},
		{"updateQuota -b $BROKER --messagesIn 5 -s Topic:T;Topic:U", "can match nothing"},
		{"updateQuota -b $BROKER --messagesIn 5 -s ,", "names no subject"},
		{"setConsumeMode -b $BROKER -m POP -g G -t T,U", "the character ','"},
		{"updateOrderConf -t T -m put -v broker-a:8,broker-b:8", "is not broker:queues"},
		{group + `{"type":"EXPONENTAIL"}`, "neither EXPONENTIAL nor CUSTOMIZED"},
		{"updateSubGroupList -b $BROKER -f $DIR/list.json", `the type "EXPONENTIAL "`},
		{"updateSubGroupList -b $BROKER -f $DIR/export.json", `the type "EXP"`},
		{"resetOffsetByTime -g G -t T -s 20261228071457", "13 digits"},
		{"resetOffsetByTime -g G -t T -s -3600000", "not a time"},
		{"queryMsgByKey -t T -k k -b 20261228071457", "13 digits"},
		{"queryMsgByUniqueKey -t T -i AB -e 20261228071457", "13 digits"},
		{"queryMsgByKey -t T -k k -b -1h -e -2h", "ends before it begins"},
		{"printMsg -t T -b -1h -e -2h", "ends before it begins"},
	} {
		c.refused(r[0], r[1])
	}
	for command, want := range map[string]string{
		"updateTopicList": `entry 2: "B\nC" has the character`, "updateSubGroupList": "entry 2: the name is empty",
	} {
		exit, _, stderr := c.run(command + " -b $BROKER -f $DIR/names.json")
		check.Equal(t, stderr, exit == 1 && strings.Contains(stderr, want), true)
	}
	for _, w := range [][2]string{
		{"createAcl -b $BROKER -s User:ann -a Sub -d Allow -r Topic:%RETRY%G", "those of Group:G apply"},
		{"printMsg -t T -b 1798442097", "13 digits"},
		{"printMsg -t T -b 202612280714", "13 digits"},
		{"updateQuota -b $BROKER --messagesIn 5 -s User:ann,User:anne", `"User:anne" does not exist`},
		{"updateQuota -b $BROKER --messagesIn 5 -s Topic:T,Topic:t", `"Topic:t" does not exist`},
		{"updateQuota -b $BROKER --messagesOut 5 -s Group:G,Group:g", `"Group:g" does not exist`},
		{group + `{"exponentialRetryPolicy":{"initial":1}}`, "no effect without the type EXPONENTIAL"},
		{group + `{"typ":"EXPONENTIAL"}`, `unknown member "typ"`},
		{"printMsg -t T -s Paid|Sent", "separate tags with ||"},
		{"resetOffsetByTime -g G -t T -s +8h", "in the future"},
	} {
		c.warns(w[0], w[1])
	}
}

func TestFilesMayBeUTF16(t *testing.T) {
	c := start(t)
	c.saveAsPowerShell("password", "pw ")
	c.must("createUser -b $BROKER -u root -t Super --passwordFile $DIR/password", "success")
	c.saveAsPowerShell("topics.json", `[{"topicName":"T","readQueueNums":3,"writeQueueNums":3}]`)
	c.must("updateTopicList -b $BROKER -f $DIR/topics.json", "success")
	c.saveAsPowerShell("export.json", "// A comment\n"+`{"topicConfigTable":{"U":{}}}`)
	c.must("updateTopicList -b $BROKER -f $DIR/export.json", "success")
	t.Setenv("ROCKETMQ_ACCESS_KEY", "root")
	t.Setenv("ROCKETMQ_SECRET_KEY", "pw")
	c.must("getUser -b $BROKER -u root --showSecrets --json", `"password": "pw"`)
}

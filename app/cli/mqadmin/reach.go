package mqadmin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// reach says whether a command only reads, and what it does about the broker groups that it cannot reach.
type reach int

const (
	// changesOne commands work on name servers, controllers, or on one broker or queue.
	changesOne reach = iota + 1
	// readsOne commands read one of those, or a file.
	readsOne
	// reads warn of the groups without a master.
	reads
	// changesGroups change what each broker group keeps for itself. They fail if one is missing.
	changesGroups
	// changesDefinitions also succeed if the missing groups are sure to take the change over.
	changesDefinitions
	// readsChecked and changesChecked name the missing groups in their own result, and fail.
	readsChecked
	changesChecked
)

// reaches has every command in one row.
var reaches = map[reach]string{
	changesDefinitions: `createUser updateUser deleteUser createAcl updateAcl deleteAcl updateQuota deleteQuota
		updateSubGroup updateSubGroupList deleteSubGroup deleteTopic`,
	changesGroups: `updateTopic updateTopicList updateTopicPerm emptyTopic updateStaticTopic remappingStaticTopic
		resetOffsetByTime skipAccumulatedMessage cloneGroupOffset resendDeadLetters dismissDeadLetters setConsumeMode
		exportPopRecord updateBrokerConfig cleanExpiredCQ cleanUnusedTopic deleteExpiredCommitLog switchTimerEngine
		updateColdDataFlowCtrGroupConfig removeColdDataFlowCtrGroupConfig setCommitLogReadAheadMode
		triggerLiteDispatch undoResetOffset`,
	changesChecked: `finishUpgrade dismissMissedMessages forgetProxy dismissConflicts`,
	readsChecked:   `status missedMessages history`,
	reads: `clusterList topicList topicRoute topicStatus topicClusterList allocateMQ statsAll consumerProgress
		previewResetOffset exportDeadLetters queryMsgByKey queryMsgByUniqueKey queryMsgTraceById printMsg
		printMsgByQueue consumeMessage getConsumerConfig getUser listUser getAcl listAcl explainAcl listQuota
		brokerStatus getBrokerConfig haStatus getColdDataFlowCtrInfo getSyncStateSet getBrokerEpoch clusterRT
		exportMetadata exportConfigs exportMetrics getBrokerLiteInfo getParentTopicInfo getLiteTopicInfo
		getLiteClientInfo getLiteGroupInfo consumerConnection consumerStatus producerConnection`,
	readsOne: `getNamesrvConfig getControllerMetaData getControllerConfig dumpCompactionLog producer
		brokerConsumeStats queryMsgById queryMsgByOffset queryCq`,
	changesOne: `updateNamesrvConfig updateKvConfig deleteKvConfig wipeWritePerm addWritePerm updateOrderConf
		updateControllerConfig electMaster cleanBrokerMetadata reviveSite reviveQuorum addBroker removeBroker copyUser
		copyAcl giveUpColdObject takeOverColdObjects sendMessage sendMsgStatus checkMsgSendRT resumeCheckHalfMessage
		joinCluster assignBrokerName`,
}

// reach returns 0 for a command that is in no row.
func (c *command) reach() reach {
	for r, names := range reaches {
		if slices.Contains(strings.Fields(names), c.name) {
			return r
		}
	}
	return 0
}

// onlyReads reports whether a command is run for what it shows. Such a command takes --json.
func (c *command) onlyReads() bool {
	return slices.Contains([]reach{reads, readsOne, readsChecked}, c.reach())
}

// clusterChange is the state of a command that changes something on the broker groups of a cluster.
type clusterChange struct {
	*adminclient.Roster
	scope  adminclient.Scope
	judged bool // The command's result covers the missing groups.
}

// givenAs returns the value of the command's option with one of these long names, or "". It does not
// give the option an effect.
func (t *tool) givenAs(c *command, names ...string) string {
	for _, o := range c.options {
		if value := t.opts.given[o.key()]; value != "" && slices.Contains(names, o.long) {
			return value
		}
	}
	return ""
}

// findGroups returns the broker groups that a command line concerns, or nil if it names one broker.
func (t *tool) findGroups(ctx context.Context, c *command) (*adminclient.Roster, error) {
	if t.givenAs(c, "brokerAddr", "broker", "brokerName") != "" {
		return nil, nil
	}
	topic := cmp.Or(t.opts.given[routeOption.key()], t.givenAs(c, "topic", "parentTopic"))
	if strings.HasSuffix(c.name, "DeadLetters") {
		topic = message.DLQPrefix + t.opts.given["g"]
	}
	if t.givenAs(c, "clusters", "brokers") != "" {
		return t.staticRoster(ctx, topic)
	}
	name := t.givenAs(c, "clusterName", "cluster")
	namesCluster := name != "" && t.opts.given["c"] == name
	if namesCluster || topic == "" {
		return t.client.Roster(ctx, name)
	}
	return t.client.TopicRoster(ctx, topic)
}

// staticRoster covers the clusters that have a static topic, and those that -c or -b give it.
func (t *tool) staticRoster(ctx context.Context, topic string) (*adminclient.Roster, error) {
	brokers, err := t.client.TopicBrokers(ctx, topic)
	if err != nil && adminclient.Code(err) != code.TopicNotExist {
		return nil, err
	}
	if names := cli.SplitList(t.opts.given["b"], ","); len(names) > 0 {
		all, err := t.client.Brokers(ctx, "")
		if err != nil {
			return nil, err
		}
		brokers = append(brokers, slices.DeleteFunc(all, func(b adminclient.Broker) bool {
			return !slices.Contains(names, b.Name)
		})...)
	}
	return t.client.Roster(ctx, append(cli.SplitList(t.opts.given["c"], ","), adminclient.Clusters(brokers)...)...)
}

// runCommand runs a command. One that changes a cluster fails unless the change reaches every broker group.
func (t *tool) runCommand(c *command) error {
	r := c.reach()
	if r != changesGroups && r != changesDefinitions {
		return c.run(t)
	}
	roster, err := t.findGroups(t.ctx, c)
	if err != nil {
		return err
	}
	if roster == nil {
		return c.run(t)
	}
	t.change = (&clusterChange{Roster: roster})
	if r == changesDefinitions {
		t.change.scope = adminclient.Shared
	}
	if err := t.conclude(c.run(t)); err != nil {
		return err
	}
	if names := adminclient.Names(roster.Missing); len(names) > 0 && t.change.scope == adminclient.Shared {
		t.printf("%s will take the change over before serving again.\n", oneLine(strings.Join(names, ", ")))
	}
	return nil
}

// editor returns what changes the broker of -b, or the masters of the cluster.
func (t *tool) editor() *change.Editor {
	e := &change.Editor{Client: t.client, Policy: change.Mqadmin}
	e.Warn = func(b adminclient.Broker, _ adminclient.Key, warning string) { t.warnf("%s: %s", b.Addr, warning) }
	if t.change == nil {
		e.Only = &adminclient.Broker{Addr: t.opts.text("b")}
		return e
	}
	t.opts.read["c"] = true
	t.change.judged = true
	e.Roster = t.change.Roster
	return e
}

// confirmingEditor is editor with the line that Apache's tool prints for each master. what is
// "create user", for example.
func (t *tool) confirmingEditor(what string) *change.Editor {
	e := t.editor()
	e.Done = func(b adminclient.Broker) { t.printf("%s to %s success.\n", what, b.Addr) }
	return e
}

// changeMasters applies a change that only mqadmin makes to the brokers of editor.
func (t *tool) changeMasters(change func(adminclient.Broker) error) error {
	if t.change == nil {
		return t.forEachMaster(change)
	}
	t.opts.read["c"] = true
	t.change.judged = true
	outcome := t.change.Send(change) // It can narrow the scope.
	return t.change.Judge(t.change.scope, outcome)
}

// conclude adds the missing groups to the result of a change that has not used changeMasters.
func (t *tool) conclude(err error) error {
	if t.change == nil || t.change.judged {
		return err
	}
	t.change.judged = true
	return t.change.Conclude(err)
}

// limitScope takes note of the scope of one part of a change.
func (t *tool) limitScope(scope adminclient.Scope) {
	if t.change != nil && scope == adminclient.PerGroup {
		t.change.scope = scope
	}
}

// warningTimeout bounds the delay that hung servers add to a command that reads.
const warningTimeout = 3 * time.Second

// warnOfMissingMasters names the broker groups without a master after a command that reads.
// Whether such a group has a part in the result is not known, so the exit code stays.
func (t *tool) warnOfMissingMasters() {
	c := findCommand(t.name)
	if t.client == nil || c == nil || c.reach() != reads {
		return
	}
	ctx, cancel := context.WithTimeout(t.ctx, warningTimeout)
	defer cancel()
	if roster, _ := t.findGroups(ctx, c); roster != nil { // The command has reported a lost name server.
		for _, b := range roster.Missing {
			t.warnf("%v, so the result may be incomplete", b.Masterless())
		}
	}
}

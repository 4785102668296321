package change_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// change is one change as each tool spells it. See fixture.run.
type change struct {
	name string
	// inUse calls for fixture.useTopic, which precedes the commands of before.
	inUse    bool
	before   []string
	commands []string
	// after runs when the change is complete.
	after []string
	// effect matches a line that the change adds to the state, or one that it removes.
	effect string
	// differs matches, by tool, the lines in which its result differs from that of the first command.
	differs map[string]string
}

const (
	inCluster     = " -c DefaultCluster"
	createUser    = "castor user create NAME -password-file DIR/password"
	createOrdered = "mqadmin updateTopic -t NAME -r 1 -w 1 -o true" + inCluster
	// mqadminDefaults matches the settings for which Apache's tool has defaults of its own.
	mqadminDefaults = "consumeBroadcastEnable|consumeFromMinEnable"
)

var changes = []change{{
	name: "create a topic", effect: `b: topic "NAME": attributes.message.type "?FIFO`,
	commands: []string{
		"castor topic create NAME -queues 2 -type FIFO",
		"mqadmin updateTopic -t NAME -r 2 -w 2 -a +message.type=FIFO" + inCluster,
		"apply topics: {NAME: {queues: 2, attributes: {message.type: FIFO}}}",
		"console /topic/edit topic=NAME&read=2&write=2&perm=6&type=FIFO",
	},
}, {
	name: "add queues", inUse: true, effect: `b: topic "NAME": writeQueueNums 2`,
	commands: []string{
		"castor topic update NAME -queues 2",
		"mqadmin updateTopic -t NAME -r 2 -w 2" + inCluster,
		"apply topics: {NAME: {queues: 2}}",
		"console /topic/edit topic=NAME&read=2&write=2&perm=6",
	},
	differs: map[string]string{"mqadmin": "offset in NAME/1"},
}, {
	name: "delete a topic", inUse: true, effect: "the name server has NAME", commands: deleteTopic,
}, {
	name: "delete an ordered topic", before: []string{createOrdered}, effect: "the fixed list of NAME",
	commands: deleteTopic,
}, {
	name: "restore a topic", inUse: true, before: []string{"castor topic delete NAME -yes"},
	effect:   "b: NAME has 2 messages",
	commands: []string{"castor topic restore NAME", "console /restore subject=Topic:NAME"},
}, {
	name: "create a consumer group", effect: `b: consumer group "NAME": consumeEnable false`,
	commands: []string{
		"castor consumer create NAME -retries 3 -enabled=false",
		"mqadmin updateSubGroup -g NAME -r 3 -s false" + inCluster,
		"apply consumerGroups: {NAME: {retryMaxTimes: 3, consumeEnable: false}}",
		"console /group/edit group=NAME&retries=3&enabled=false",
	},
	differs: map[string]string{"mqadmin": mqadminDefaults},
}, {
	name: "update a consumer group", before: []string{"castor consumer create NAME"},
	effect: `b: consumer group "NAME": consumeEnable false`,
	commands: []string{
		"castor consumer update NAME -retries 3 -enabled=false",
		"mqadmin updateSubGroup --keep -g NAME -r 3 -s false" + inCluster,
		"apply consumerGroups: {NAME: {retryMaxTimes: 3, consumeEnable: false}}",
		"console /group/edit group=NAME&retries=3&enabled=false",
	},
}, {
	name: "delete a consumer group", inUse: true, effect: "b: %DLQ%NAME has 1 messages", commands: deleteGroup,
}, {
	name: "delete a consumer group and restore it", inUse: true, commands: deleteGroup,
	after: []string{"castor consumer restore NAME"},
}, {
	name: "restore a consumer group", inUse: true, before: deleteGroup[:1], effect: "b: offset in NAME/0 of NAME: 1",
	commands: []string{"castor consumer restore NAME", "console /restore subject=Group:NAME"},
}, {
	name: "reset offsets", inUse: true, effect: "b: offset in NAME/0 of NAME: 0",
	commands: []string{
		"castor consumer reset NAME -topic NAME -to earliest -yes",
		"mqadmin resetOffsetByTime -g NAME -t NAME -s 0",
		"console /reset group=NAME&topic=NAME&to=start",
	},
}, {
	name: "dismiss dead letters", inUse: true, effect: "b: %DLQ%NAME has 1 open",
	commands: []string{
		"castor deadletter dismiss NAME -all -yes",
		"mqadmin dismissDeadLetters -g NAME",
		"console /dead/dismiss group=NAME",
	},
}, {
	name: "resend dead letters", inUse: true, effect: "b: %RETRY%NAME has messages",
	commands: []string{
		"castor deadletter resend NAME -all -yes",
		"mqadmin resendDeadLetters -g NAME --open",
		"console /dead/resend group=NAME",
	},
}, {
	name: "create a user", effect: `b: user "NAME"`,
	commands: []string{
		createUser,
		"mqadmin createUser -u NAME -p secret-1" + inCluster,
		"apply users: {NAME: {passwordFile: DIR/password}}",
		"console /users user=NAME&password=secret-1",
	},
}, {
	name: "create a user with a right", effect: `b: rules "User:NAME"`,
	commands: []string{
		createUser + " -allow Topic:T=Pub",
		"apply users: {NAME: {passwordFile: DIR/password, " +
			"rules: [{resource: 'Topic:T', actions: [Pub], decision: Allow}]}}",
	},
}, {
	name: "disable a user", before: []string{createUser}, effect: `b: user "NAME": .*disable`,
	commands: []string{
		"castor user update NAME -enabled=false",
		"mqadmin updateUser -u NAME -s disable" + inCluster,
		"apply users: {NAME: {disabled: true}}",
		"console /user user=NAME&status=disable",
	},
}, {
	name: "delete a user", before: []string{createUser + " -allow Topic:T=Pub"}, effect: `b: user "NAME"`,
	commands: []string{
		"castor user delete NAME -yes",
		"mqadmin deleteUser -u NAME" + inCluster,
		"apply -prune users: {}",
		"console /user/delete user=NAME",
	},
}, {
	name: "give a right", before: []string{createUser}, effect: `b: rules "User:NAME"`,
	commands: []string{
		"castor user update NAME -allow Topic:T=Pub",
		"mqadmin createAcl -s User:NAME -r Topic:T -a Pub -d Allow" + inCluster,
		"apply users: {NAME: {rules: [{resource: 'Topic:T', actions: [Pub], decision: Allow}]}}",
		"console /rule user=NAME&resource=Topic:T&actions=Pub&decision=Allow",
	},
}, {
	name: "revoke a right", before: []string{createUser + " -allow Topic:T=Pub"}, effect: `b: rules "User:NAME"`,
	commands: []string{
		"castor user update NAME -revoke Topic:T",
		"mqadmin deleteAcl -s User:NAME -r Topic:T" + inCluster,
		"apply -prune users: {NAME: {}}",
		"console /rule/delete user=NAME&resource=Topic:T",
	},
}, {
	name: "set a quota", effect: `b: quota "Topic:NAME": .*messagesIn 5`,
	commands: []string{
		"castor quota set Topic:NAME messagesIn=5",
		"mqadmin updateQuota -s Topic:NAME --messagesIn 5" + inCluster,
		"apply quotas: {'Topic:NAME': {messagesIn: 5}}",
		"console /quotas subject=Topic:NAME&quota=messagesIn&limit=5",
	},
}, {
	name: "delete a quota", before: []string{"castor quota set Topic:NAME messagesIn=5"},
	effect: `b: quota "Topic:NAME"`,
	commands: []string{
		"castor quota delete Topic:NAME -yes",
		"mqadmin deleteQuota -s Topic:NAME" + inCluster,
		"apply -prune quotas: {}",
		"console /quotas subject=Topic:NAME&quota=messagesIn&limit=0",
	},
}, {
	name: "change a setting", effect: "b: msgTraceTopicName is NAME",
	commands: []string{
		"castor config set msgTraceTopicName=NAME",
		"mqadmin updateBrokerConfig -k msgTraceTopicName -v NAME" + inCluster,
	},
}}

var deleteTopic = []string{
	"castor topic delete NAME -yes",
	"mqadmin deleteTopic -t NAME" + inCluster,
	"apply -prune topics: {}",
	"console /topic/delete topic=NAME",
}

var deleteGroup = []string{
	"castor consumer delete NAME -yes",
	"mqadmin deleteSubGroup -g NAME -r true" + inCluster,
	"apply -prune consumerGroups: {}",
	"console /group/delete group=NAME",
}

// prepare takes a new name, and creates what a change begins with.
func (f *fixture) prepare(c change) {
	f.attempts++
	f.name = fmt.Sprintf("name%03d", f.attempts)
	if c.inUse {
		f.useTopic()
	}
	f.must(c.before...)
}

// difference returns the lines that only one of two states has.
func difference(a, b []string) (lines []string) {
	for _, line := range a {
		if !slices.Contains(b, line) {
			lines = append(lines, "- "+line)
		}
	}
	for _, line := range b {
		if !slices.Contains(a, line) {
			lines = append(lines, "+ "+line)
		}
	}
	return lines
}

// expectDifference fails unless two states differ, and only in lines that match a pattern. Without
// a pattern they must be equal.
func (f *fixture) expectDifference(what string, a, b []string, pattern string) {
	f.t.Helper()
	lines := difference(a, b)
	if pattern != "" && len(lines) == 0 {
		f.t.Errorf("%s: no line differs, want %q", what, pattern)
	} else if pattern != "" {
		lines = slices.DeleteFunc(lines, regexp.MustCompile(pattern).MatchString)
	}
	if len(lines) > 0 {
		f.t.Errorf("%s:\n%s", what, strings.Join(lines, "\n"))
	}
}

// interruptEverywhere kills a command after each of its changing requests in turn. It then repeats
// the command, which must lead to the wanted state.
func (f *fixture) interruptEverywhere(c change, command string, want []string) {
	for requests := int64(1); ; requests++ {
		f.prepare(c)
		first := f.run(command, requests)
		again := f.run(command, never) // It may fail, because nothing is left to do.
		f.must(c.after...)
		what := fmt.Sprintf("%s, killed after %d changes and repeated (%.200q)", command, requests, again.output)
		f.expectDifference(what, want, f.state(), "")
		if !first.killed {
			return
		}
	}
}

func TestAllToolsMakeAChangeAlike(t *testing.T) {
	for _, c := range changes {
		t.Run(c.name, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				f := start(t)
				var first []string
				for i, command := range c.commands {
					f.prepare(c)
					begin := f.state()
					f.must(command)
					f.must(c.after...)
					end := f.state()
					if i == 0 {
						first = end
						f.expectEffect(c, begin, end)
					}
					tool, _, _ := strings.Cut(command, " ")
					f.expectDifference(command+", against "+c.commands[0], first, end, c.differs[tool])
					f.interruptEverywhere(c, command, end)
				}
			})
		})
	}
}

func (f *fixture) expectEffect(c change, begin, end []string) {
	lines := difference(begin, end)
	if c.effect == "" {
		f.expectDifference(c.name, begin, end, "")
	} else if !slices.ContainsFunc(lines, regexp.MustCompile(c.effect).MatchString) {
		f.t.Errorf("no line matches %q in:\n%s", c.effect, strings.Join(lines, "\n"))
	}
}

// TestCreationFinishesOnlyItself gives castor names that exist on one broker group, with other
// settings than it is asked for.
func TestCreationFinishesOnlyItself(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t)
		onA := " -b " + f.masters[0].Addr
		const user = "mqadmin createUser -u NAME -p secret-1"
		for _, commands := range [][]string{
			{"castor consumer create NAME -retries 3 -enabled=false", "mqadmin updateSubGroup -g NAME -r 2" + onA},
			{"castor consumer create NAME", "castor consumer create NAME"},
			{createUser, createUser},
			{createUser + " -allow Topic:T=Pub", "mqadmin createUser -u NAME -p secret-2" + onA},
			{createUser + " -allow Topic:T=Pub", user + " -t Super" + onA},
			{createUser + " -allow Topic:T=Pub", createUser + " -allow Topic:Other=Pub"},
			{"castor user create NAME -allow Topic:T=Pub", user + onA},
		} {
			f.prepare(change{before: commands[1:]})
			f.expectRefused("exists already", commands[0])
		}
	})
}

func TestARefusedDeletionOfAConsumerGroupChangesNothing(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t)
		f.prepare(change{inUse: true})
		f.must("castor user create topics -password-file DIR/password -allow Topic:*=All -allow Group:*=Get,List " +
			"-allow Cluster:*=Get,List")
		f.signer = auth.Credentials{AccessKey: "topics", SecretKey: "secret-1"}
		f.expectRefused("permission", deleteGroup...)
	})
}

// expectRefused fails unless each command ends with some words, and changes nothing.
func (f *fixture) expectRefused(words string, commands ...string) {
	f.t.Helper()
	for _, command := range commands {
		begin := f.state()
		if r := f.run(command, never); r.ok || !strings.Contains(r.output, words) {
			f.t.Errorf("%s: %s", command, r.output)
		}
		f.expectDifference(command, begin, f.state(), "")
	}
}

func TestAnOrderedTopicStaysWholeIfTheNameServersRefuseTheUser(t *testing.T) {
	f := startWith(t, testcluster.Options{SecretFile: testcluster.SecretFile(t)})
	f.must("castor user create topics -password-file DIR/password -allow Topic:*=All -allow Group:*=All " +
		"-allow Cluster:*=Get,List")
	f.prepare(change{before: []string{createOrdered, "mqadmin exportMetadata -f DIR" + inCluster}})
	user := auth.Credentials{AccessKey: "topics", SecretKey: "secret-1"}
	f.signer = user
	f.expectRefused("super user", deleteTopic...)

	f.signer = root
	f.must(deleteTopic[0])
	f.signer = user
	f.expectRefused("super user", createOrdered, "apply topics: {NAME: {queues: 1, order: true}}",
		"mqadmin updateTopicList -f DIR/metadata.json"+inCluster)
	f.must("castor topic create NAME", deleteTopic[0]) // A topic without a list needs no super user.
}

func TestAnOrderedTopicKeepsItsListIfTheBrokersRefuseTheUser(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startWith(t, testcluster.Options{NamesKeys: testcluster.Keys{"clusterAuthMode": "permissive"}})
		f.prepare(change{before: []string{createOrdered}})
		f.must("castor user create reader -password-file DIR/password -allow Topic:*=Get,List " +
			"-allow Group:*=Get,List -allow Cluster:*=Get,List")
		f.signer = auth.Credentials{AccessKey: "reader", SecretKey: "secret-1"}
		f.expectRefused("permission", deleteTopic...)
	})
}

func TestDeadLettersOfADeletedConsumerGroupRaiseNoAlert(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t)
		f.prepare(change{inUse: true})
		isRaised := func() bool {
			return strings.Contains(f.run("castor status", never).output, f.name+" has dead letters")
		}
		check.Equal(t, "the alert at first", isRaised(), true)
		for _, b := range f.masters { // An application's own admin client leaves the letters.
			check.NoError(t, f.admin.DeleteGroupInCluster(t.Context(), b.Addr, f.name, true))
		}
		check.Equal(t, "the alert without the consumer group", isRaised(), false)
		f.must("castor consumer create NAME")
		check.Equal(t, "the alert with a new consumer group", isRaised(), true)
	})
}

package clustercmd

import (
	"context"
	"flag"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// withNeighbor runs a test in virtual time, with the broker group a in the tools' cluster and b in another.
// The consumer group g has one unread message of T and one dead letter on a, and two of each on b.
func withNeighbor(t *testing.T, test func(*daily)) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		d := &daily{start(t, testcluster.Options{FixedPorts: true}), map[string]*testcluster.Server{}}
		for name, cluster := range map[string]string{"a": "Castor", "b": "Old"} {
			d.groups[name] = d.AddBroker(testcluster.Keys{"brokerName": name, "brokerClusterName": cluster})
			d.AwaitRoute(name)
			addr := d.groups[name].Addr
			d.expect("consumer create g -cluster "+cluster, 0)
			d.OK(addr, code.UpdateAndCreateTopic, testcluster.NewTopic("%DLQ%g", 1), nil)
			d.expect("topic create T -queues 1 -cluster "+cluster, 0)
			d.OK(addr, code.UpdateConsumerOffset, testcluster.Commit("g", "T", 0, 0), nil)
		}
		for _, name := range []string{"a", "b", "b"} {
			d.send(name, "T", 0)
			letter := testcluster.Send("%DLQ%g", 0, message.PropRetryTopic, "T")
			d.OK(d.groups[name].Addr, code.SendMessage, letter, []byte(name))
		}
		d.env[cli.ClusterVariable] = "Castor"
		test(d)
	})
}

func TestCommandsFollowTheRoute(t *testing.T) {
	withNeighbor(t, func(d *daily) {
		d.expect("consumer create stayed -cluster Old", 0)
		d.expect("consumer list", 0, `^g .* 0 3 \S+ 3 T`, "!stayed", "covers only the cluster Castor")
		d.expect("consumer show g", 0, "Lag: 3", "Dead letters: 3", "!warning")
		d.expect("consumer show g -cluster Castor", 0, "Lag: 1")
		d.expect("consumer show stayed", 0)
		d.expect("deadletter list", 0, "^g 3 0")
		d.expect("deadletter dismiss g -all", 0, "Dismissed 3")
		d.expect("consumer reset g -t T -to latest -cluster Old -dry-run", 0, "skip 2 messages")
		d.expect("consumer reset g -t T -to latest", 0, "skips 3 messages")
		d.expect("history", 0, "!stayed")

		d.expect("consumer create new", 0)
		d.expect("consumer reset new -t T -to latest -force", 0, "skips 1 message", "cannot read the topic on b")
		closed := testcluster.NewTopic("T", 1)
		closed.Perm = 0
		d.OK(d.groups["b"].Addr, code.UpdateAndCreateTopic, closed, nil)
		d.expect("consumer reset g -t T -to earliest", 0, "repeats 1", "cannot read the topic on b")
		d.expect("topic delete T -cluster Castor", 0)
		d.expect("consumer reset g -t T -to earliest", 1, "cannot read T on any")

		d.env[cli.ClusterVariable] = "Forgotten"
		d.expect("consumer show g", 1, "knows no broker of a cluster")
	})
}

func TestDeletionsSpareTheNeighbor(t *testing.T) {
	withNeighbor(t, func(d *daily) {
		ctx, admin := d.t.Context(), d.admin()
		admin.Cluster = "Castor"
		for _, err := range []error{
			admin.DeleteTopic(ctx, "Castor", "T"), admin.DeleteTopic(ctx, "Old", "%DLQ%g"),
			admin.CheckGroupDeletion(check.Must(admin.Roster(ctx)), "g", adminclient.Shared),
		} {
			check.Equal(d.t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "the cluster Old"), true)
		}
		err := admin.CheckGroupDeletion(check.Must(admin.Roster(ctx, "Castor")), "TOOLS_CONSUMER", adminclient.Shared)
		check.Equal(d.t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "a server or a tool"), true)
		d.expect("consumer delete g", 0, "covers only the cluster Castor")
		d.expect("consumer show g", 0, "Lag: 2", "Dead letters: 2")

		check.NoError(d.t, admin.PutKV(ctx, adminclient.OrderNamespace, "T", "a:1;b:1"))
		for _, step := range [][2]string{{"Castor", "b:1"}, {"Old", ""}} {
			d.expect("topic delete T -cluster "+step[0], 0)
			lists, _ := admin.KVTable(ctx, adminclient.OrderNamespace)
			check.Equal(d.t, "the fixed list without "+step[0], lists["T"], step[1])
		}
	})
}

// forgetful makes one broker keep no marks of dead letters, former offsets or sizes of topics, like Apache's.
type forgetful struct {
	adminclient.Transport
	addr string
}

func (f forgetful) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	switch rc {
	case code.GetBacklogs, code.GetDeadLetters, code.MarkDeadLetters, code.GetLastReset, code.ListOwnTopics:
		if addr == f.addr {
			rc = math.MaxInt16
		}
	}
	return f.Transport.Call(ctx, addr, rc, h, data)
}

func TestCommandsSayWhatANeighborCannotRemember(t *testing.T) {
	withNeighbor(t, func(d *daily) {
		expect := func(define definition, line string, texts ...string) {
			d.t.Helper()
			var out output
			command := subcommand(d.toolEnv(strings.NewReader(""), &out, &out),
				func(flags *flag.FlagSet) func(context.Context, *tool) error {
					run := define(flags)
					return func(ctx context.Context, t *tool) error {
						t.client.Transport = forgetful{t.client.Transport, d.groups["b"].Addr}
						return run(ctx, t)
					}
				}, cli.Command{Operands: "GROUP"})
			err := command.Run(d.t.Context(), strings.Fields(line))
			printed := strings.Join(strings.Fields(fmt.Sprint(out.String(), " error: ", err)), " ")
			for _, text := range texts {
				text, isAbsent := strings.CutPrefix(text, "!")
				check.Equal(d.t, text+" in "+printed, strings.Contains(printed, text), !isAbsent)
			}
		}
		expect(defineTopicShow, "T", "Messages: >=1 ", "!warning", "!: ?", "!>=<", "<nil>")
		expect(defineTopicShow, "T -json", `"messages": null`, `"incomplete": false`)
		expect(defineTopicShow, "T -cluster Old", "Messages: ?", "the sizes cannot be shown: b: ", "<nil>")
		expect(defineConsumerShow, "g", "Lag: 3", "Dead letters: 3", "<nil>")
		expect(defineDeadLetterList, "g", " open ", " unknown ", "<nil>")
		expect(defineDeadLetterResend, "g -all -dry-run", "resend 1 dead", "2 dead letters on b", "<nil>")
		expect(defineDeadLetterResend, "g -all -handled -dry-run", "resend 3 dead")
		expect(defineDeadLetterDismiss, "g -all", "Dismissed 1", "2 dead letters on b", "<nil>")
		expect(defineDeadLetterDismiss, "g -all", "error: nothing was changed: no selected")
		expect(defineReset, "g -t T -to latest", "skips 3", "cannot be undone on b", "-undo")
		expect(defineReset, "g -t T -undo", "repeats 1", "cannot be undone on b", "<nil>")
	})
}

func TestCommandsAboutMessagesNameAnAbsentSideOfAMove(t *testing.T) {
	withNeighbor(t, func(d *daily) {
		d.expect("deadletter list g", 0, "!leaves out")
		move := adminclient.Move{Back: []string{"gone"}, To: []string{"a"}, Stage: adminclient.MoveDone, Version: 1}
		check.NoError(d.t, d.admin().PutMove(d.t.Context(), "T", move))
		d.expect("deadletter list g", 0, "leaves out gone")
		d.expect("consumer reset g -t T -to latest -dry-run", 0, "leaves out gone")
	})
}

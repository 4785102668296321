package clustercmd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/jsonline"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/savedfile"
)

// homecoming is a cluster with the topics T and State, to which hosts return.
type homecoming struct {
	*daily
	lostAt time.Time
}

func comeHome(t *testing.T, o testcluster.Options, test func(h *homecoming)) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		o.FixedPorts = true
		h := &homecoming{daily: &daily{shell: start(t, o)}}
		h.signAs("root", "root-secret")
		h.topics("T")
		h.mqadmin("updateTopic -c DefaultCluster -r 1 -w 1 -t State -a +cleanup.policy=COMPACTION")
		h.AwaitRoute("State")
		time.Sleep(time.Second)
		h.lostAt = time.Now()
		time.Sleep(time.Second)
		test(h)
	})
}

// line returns a line as 0.7.0 has saved it. All have one id and one store time, as if a producer had reused its
// message.
func (h *homecoming) line(topic string, queue, offset int, key, body string) string {
	return fmt.Sprintf(`{"topic":%q,"broker":"broker-a","queue":%d,"offset":%d,"id":"ID","storedAt":%q,"keys":[%q],`+
		`"body":%q}`+"\n", topic, queue, offset, h.lostAt.Format(jsonline.TimeLayout), key, body)
}

// numbered returns the first lines of the queue 2 of T.
func (h *homecoming) numbered(count int) (text string) {
	for i := range count {
		text += h.line("T", 2, i, "k", fmt.Sprint(i))
	}
	return text
}

// rejoin restarts a broker with a file in a folder of its own.
func (d *daily) rejoin(b *testcluster.Server, kind, lines string) (path string) {
	path = filepath.Join(d.t.TempDir(), savedfile.Name(kind, time.Now()))
	check.NoError(d.t, os.WriteFile(path, []byte(lines), 0o600))
	d.Shutdown(b)
	check.NoError(d.t, savedfile.Open(vfs.Unsynced{}, b.StorePath()).Refresh(path))
	d.Restart(b)
	check.Eventually(d.t, "a ready cluster", func() bool {
		exit, _ := d.try("status -no-probes -wait 1m", "")
		return exit == 0
	})
	return path
}

var oneBroker = testcluster.Options{Brokers: 1}

func TestDrawnMessagesAreSavedAndSentOnce(t *testing.T) {
	forDrawn(t, func(c *copies) {
		c.topics("Lost")
		save := func(records []*message.View, topic string) (lines string) {
			for _, v := range records {
				origin := jsonline.Origin{Topic: topic, Broker: "broker-a", Queue: v.QueueID()}
				origin.Place = rocketmq.PlaceOf(v)
				line, _ := jsonline.Format(v, origin, time.UTC) // Some bodies cannot be unpacked.
				lines += string(line)
			}
			return lines
		}
		c.rejoin(c.Brokers[0], savedfile.Saved, save(c.originals, "Lost"))
		c.addr = c.Brokers[0].Addr
		c.expect("site resend", 0, `^Sent 21 saved messages\.$`)
		check.Equal(c.t, "the copies", fmt.Sprint(c.DescribeTopic(c.addr, "Lost")), fmt.Sprint(c.described))

		// A host may save the same messages, those that the cluster never lacked, or the copies after a second loss.
		c.rejoin(c.Brokers[0], savedfile.Saved,
			save(c.originals, "Lost")+save(c.originals, "T")+save(c.all("Lost"), "Lost")+
				c.ok("consume Lost -json", ""))
		c.expect("site resend", 0, `^Sent 0 saved messages`, "!Left out")
	})
}

func TestSavedMessagesAreSentOnceThroughInterruptionsAndAFailover(t *testing.T) {
	comeHome(t, testcluster.Options{Controllers: 1, Brokers: 3}, func(h *homecoming) {
		h.rejoin(h.Brokers[0], savedfile.Saved, h.numbered(60))
		h.rejoin(h.Brokers[1], savedfile.Saved, strings.Replace(h.numbered(90), h.line("T", 2, 7, "k", "7"), "", 1))
		h.AwaitInSync(3)
		h.expect("status", 0, "CastorSavedMessages", "Run `castor site resend`", "!all is well")

		resend := func(ctx context.Context) {
			_ = SiteResendCommand(h.toolEnv(nil, io.Discard, io.Discard)).Run(ctx, nil) // The last run is checked.
		}
		sent := func() int { return len(h.Stored(h.AwaitMaster(""), "T", 2)) }
		for limit := time.Millisecond; sent() < 15; limit += 700 * time.Microsecond {
			ctx, cancel := context.WithTimeout(h.t.Context(), limit)
			resend(ctx)
			cancel()
		}
		var running sync.WaitGroup
		running.Go(func() { resend(h.t.Context()) })
		running.Go(func() { resend(h.t.Context()) })
		master := h.Broker(h.AwaitMaster(""))
		for len(h.Stored(master.Addr, "T", 2)) < 30 {
			time.Sleep(100 * time.Microsecond)
		}
		h.Crash(master)
		running.Wait()
		h.expect("site resend", 3, master.Addr+" may have saved messages, but does not answer")
		h.Restart(master)
		h.AwaitInSync(3)
		h.expect("site resend", 0)
		check.Equal(h.t, "the messages", h.ok("consume T", ""), numbers(0, 90))
		h.expect("status", 0, "!CastorSavedMessages")

		h.rejoin(h.Brokers[2], savedfile.Saved, h.numbered(100))
		h.expect("site resend", 0, `Sent 10 saved messages\. The cluster already had 90\.`)
		check.Equal(h.t, "the queue", len(h.Stored(h.AwaitMaster(""), "T", 2)), 100)
		h.expect("site resend", 0, "No saved message waits")
	})
}

func TestASavedValueNeverReplacesANewerOne(t *testing.T) {
	comeHome(t, oneBroker, func(h *homecoming) {
		h.ok("produce State -json", `{"keys":"apple","body":"12"}`+"\n"+`{"keys":"fig","body":""}`)
		h.rejoin(h.Brokers[0], savedfile.Saved, h.line("State", 0, 0, "apple", "11")+h.line("State", 0, 1, "fig", "1")+
			h.line("State", 0, 3, "pear", "2")+h.line("State", 0, 4, "pear", "3")+h.line("State", 0, 5, "plum", ""))
		h.expect("site resend", 0, "Sent 3 saved", `newer values \(2\)`, `key "apple"`, `key "fig"`)
		h.rejoin(h.Brokers[0], savedfile.Saved, h.line("State", 0, 2, "pear", "1"))
		h.expect("site resend", 0, "Sent 0 saved", `key "pear"`)
		values := map[string]string{}
		for _, l := range h.lines("State") {
			values[l.Keys[0]] = *l.Body
		}
		check.Equal(h.t, "the values", fmt.Sprint(values), "map[apple:12 fig: pear:3 plum:]")
	})
}

func TestWhatCannotBeSentKeepsTheAlert(t *testing.T) {
	comeHome(t, oneBroker, func(h *homecoming) {
		path := h.rejoin(h.Brokers[0], savedfile.Saved, h.line("Gone", 0, 0, "k", "a")+h.line("T", 9, 0, "k", "b")+
			"{\n"+`{"body":"typed"}`+"\n"+strings.Replace(h.line("T", 0, 0, "k", "c"), "broker-a", "other", 1)+
			h.line("T", 0, 0, "k", strings.Repeat("x", 5<<20)))
		h.expect("site resend -dry-run", 0, path+" on .*: 6 messages")
		h.expect("site resend", 1, "Sent 1 saved", "ID of Gone.*does not exist", "no readable queue 9",
			"no broker group other", "line 3: .*ends before", "line 4: a saved message has", "-dismiss")
		h.topics("Gone")
		h.expect("site resend -json", 1, `"sent": 1`, `"alreadyStored": 1`)

		elsewhere := filepath.Join(h.t.TempDir(), "copy")
		check.NoError(h.t, os.WriteFile(elsewhere, []byte(h.line("T", 1, 0, "k", "d")), 0o600))
		check.NoError(h.t, os.Truncate(path, 0))
		h.expect("site resend "+elsewhere, 1, "Sent 1 saved", "has been shortened")
		check.NoError(h.t, os.Remove(path))
		h.expect("site resend", 1, "deleted or moved")
		h.expect("status", 0, "has 6 saved messages", "!all is well")
		h.expect("site resend -dry-run "+elsewhere, 1, "takes no others")
		h.expect("site resend -dismiss -commit A", 1, "neither -commit nor files")
		h.expect("site resend -dismiss", 0, "Dismissed 1 file")
		h.expect("status", 0, "all is well")
		h.expect("history", 0, "saved file dismissed")
		h.expect("site resend -dismiss", 1, "no saved message waits")
	})
}

func TestACommitIsNotSentWhileItsHalfMessageIsOpen(t *testing.T) {
	comeHome(t, oneBroker, func(h *homecoming) {
		half := testcluster.Send("T", 0, message.PropUniqueKey, "A", message.PropProducerGroup, "p", "TRAN_MSG", "true")
		half.SysFlag = message.FlagPrepared
		h.OK(h.Brokers[0].Addr, code.SendMessage, half, []byte("A"))
		h.rejoin(h.Brokers[0], savedfile.Saved, strings.Replace(h.line("T", 0, 0, "k", "A"), `"ID"`, `"A"`, 1))
		h.expect("site resend", 1, "Sent 0 saved", "its transaction is still open")
		h.expect("site resend -commit B", 1, "no open transaction waits")
	})
}

func TestAProducerCannotPassItsMessageOffAsASavedOne(t *testing.T) {
	comeHome(t, oneBroker, func(h *homecoming) {
		forged := testcluster.Send("T", 0)
		forged.SysFlag = rocketmq.FlagSaved
		h.OK(h.Brokers[0].Addr, code.SendMessage, forged, []byte("m"))
		check.Equal(h.t, "the flag", h.Stored(h.Brokers[0].Addr, "T", 0)[0].SysFlag()&rocketmq.FlagSaved, 0)
	})
}

func TestAKeyChoosesTheQueueOfALineIfTheCommandNamesTheTopic(t *testing.T) {
	comeHome(t, oneBroker, func(h *homecoming) {
		var lines string
		for queue := range 2 {
			lines += fmt.Sprintf(`{"topic":"T","broker":"broker-a","queue":%d,"orderingKey":"k","body":"m"}`, queue)
			lines += "\n"
		}
		first := func() int { return len(h.Stored(h.Brokers[0].Addr, "T", 0)) }
		h.ok("produce -json", lines)
		check.Equal(h.t, "in the first queue without the operand", first(), 1)
		h.ok("produce T -json", lines)
		check.Equal(h.t, "both or none with it", first()%2, 1)
	})
}

func TestOpenTransactionsAndTimersAreSentOnce(t *testing.T) {
	comeHome(t, oneBroker, func(h *homecoming) {
		of := func(id string, offset int, members string) string {
			return strings.Replace(h.line("T", 0, offset, "k", id), `"id":"ID"`, members+`"id":"`+id+`"`, 1)
		}
		const ofProducer = `"properties":{"PGROUP":"p"},`
		timer := of("timer", 9, `"deliverAt":"`+time.Now().Add(time.Hour).Format(jsonline.TimeLayout)+`",`)
		h.rejoin(h.Brokers[0], savedfile.Undecided,
			of("A", 0, ofProducer)+of("B", 1, ofProducer)+of("C", 2, ofProducer))
		h.rejoin(h.Brokers[0], savedfile.Saved, of("A", 7, ofProducer)+timer)
		h.expect("site resend", 1, "Sent 2 saved", `Open transactions.*\(2\)`, "!A of T")
		h.expect("site resend -commit D", 1, `no open transaction that waits has the id "D"`)
		h.expect("site resend -commit B", 1, "Sent 1 saved", `\(1\):\n C of T`)
		h.rejoin(h.Brokers[0], savedfile.Saved, of("B", 8, ofProducer)+timer)
		h.expect("site resend", 1, "Sent 0 saved")
		check.Equal(h.t, "before the timer", h.ok("consume T", ""), "A\nB\n")
		time.Sleep(time.Hour)
		check.Equal(h.t, "after it", h.ok("consume T", ""), "A\nB\ntimer\n")
	})
}

func TestSavedFilesNeedASuperUser(t *testing.T) {
	comeHome(t, testcluster.Options{Brokers: 1, Keys: withUsers}, func(h *homecoming) {
		b := h.Brokers[0]
		path := filepath.Join(filepath.Dir(b.StorePath()), "saved-20270102T205051Z.jsonl") // As 0.7.0 has left it.
		check.NoError(h.t, os.WriteFile(path, []byte(h.numbered(2)), 0o600))
		time.Sleep(time.Minute)
		h.expect("status", 0, "has 2 saved messages")

		h.mqadmin("createUser -c DefaultCluster -u app -p app-password")
		h.mqadmin("createAcl -c DefaultCluster -s User:app -r Topic:*,Group:*,Cluster:DefaultCluster -a All -d Allow")
		read := check.Must(json.Marshal(adminext.SavedRead{Path: path}))
		for _, rc := range []code.Request{
			code.ListSavedFiles, code.ReadSavedFile, code.SettleSavedFiles, code.StoreSavedMessage,
		} {
			r := h.As("app", "app-password").Reply(b.Addr, rc, nil, read)
			check.Equal(h.t, rc.String(), code.Response(r.Code), code.NoPermission)
		}
		root := h.As("root", "root-secret")
		check.Equal(h.t, "the file", string(root.OK(b.Addr, code.ReadSavedFile, nil, read).Body), h.numbered(2))
		other := bytes.Replace(read, []byte(path), []byte(b.StorePath(savedfile.ListFile)), 1)
		check.Equal(h.t, "another file", code.Response(root.Reply(b.Addr, code.ReadSavedFile, nil, other).Code),
			code.InvalidParameter)
		h.signAs("app", "app-password")
		h.expect("site resend", 1, "needs a super user")
	})
}

func TestAHostThatHasNotReturnedIsNamed(t *testing.T) {
	s := &status.Status{NameServers: []status.NameServerStatus{{Addr: "mq0:9876"}, {Addr: "mq1:9876"}}}
	s.Quorums = []status.QuorumStatus{{
		Excluded: []string{"mq0:9878", "mq1:9878", "replaced:9878"},
		Members: []status.ControllerStatus{
			{ID: cluster.ControllerID("mq2"), Addr: "mq2:9878"}, {ID: "n0", Addr: "separate:9878"},
		},
	}}
	if got := hostsWithoutBroker(s, []string{"mq1:10911"}); !slices.Equal(got, []string{"mq0", "mq2"}) {
		t.Error(got)
	}
}

func TestTheOriginOfASavedLineIsNeverGuessed(t *testing.T) {
	const rest = `{"topic":"T","broker":"b","id":1,"body":"a","storedAt":"2027-01-02T20:49:54Z",`
	for members, want := range map[string]string{
		`"queue":"3","offset":5.0}`: "3 5", `"queue":3,"offset":null}`: "3 -1",
		`"queue":3,"offset":"n/a"}`: `offset: "n/a" is not a whole number`, `"offset":5}`: "has the members",
	} {
		d, err := parseSavedLine([]byte(rest + members))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(d.origin.queue, d.origin.offset)
		}
		check.Equal(t, members+" gives "+got, strings.Contains(got, want), true)
	}
}

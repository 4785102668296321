package main

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// These tests do an operator's tasks with the commands that the manual prints.

const (
	tutorialPage = "docs/start/tutorial.md"
	daemonsPage  = "docs/deploy/daemons.md"
	replicasPage = "docs/operate/replicas.md"
	sizingPage   = "docs/operate/sizing.md"
)

// printed returns the code blocks of one section of a page, without the samples of their output.
func printed(t *testing.T, page, heading string) []string {
	t.Helper()
	_, section, _ := strings.Cut(manual.Pages(t, repositoryRoot)[page], "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var blocks []string
	for _, step := range manual.Steps(section) {
		blocks = append(blocks, step.Commands)
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	return blocks
}

// taskSetup confines conf/ha to the test's loopback address, keeps the files small, and shortens
// the pauses of the manual's loops. result saves an output as a log.
const taskSetup = `set -e
ln -s . bin
sed -i 's/127[.]0[.]0[.]1/HOST/g' conf/ha/*
export ROCKETMQ_BIND_ADDRESS=HOST ROCKETMQ_PORT_KEEPER_MILLIS=0
export ROCKETMQ_MAPPED_FILE_SIZE_COMMIT_LOG=8m ROCKETMQ_MAX_HASH_SLOT_NUM=100 ROCKETMQ_WATCHDOG_TIMEOUT_MILLIS=0
sleep() { command sleep 0.2; }
retry() { until "$@"; do sleep; done; }
result() { name=$1; shift; "$@" >$name.log; }
lose() { for name; do kill -9 $(cat data/$name.pid); wait $(cat data/$name.pid) || rm -r data/$name; done; }
`

// perform starts the cluster of conf/ha, sends the tutorial's first message, and runs the steps in
// the same shell.
func (c *cluster) perform(steps ...[]string) {
	c.t.Helper()
	check.NoError(c.t, os.CopyFS(filepath.Join(c.dir, "conf"), os.DirFS(filepath.Join(repositoryRoot, "conf"))))
	script := "exec >task.log 2>&1\n" + taskSetup
	first := [][]string{
		printed(c.t, daemonsPage, "Three replicas on one machine"), printed(c.t, tutorialPage, "Send a message"),
	}
	for _, step := range append(first, steps...) {
		script += strings.ReplaceAll(strings.Join(step, "\n"), "127.0.0.1", c.host) + "\n"
	}
	shell := c.shell(script)
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	check.NoError(c.t, shell.Start())
	killGroup := func() { _ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }
	defer killGroup()
	defer time.AfterFunc(2*time.Minute, killGroup).Stop()
	if err := shell.Wait(); err != nil {
		log := c.log("task")
		c.t.Fatalf("%v:\n%s", err, log[max(0, len(log)-6000):])
	}
}

// wantResult compares the first submatches of a pattern in a result, sorted, with want.
func (c *cluster) wantResult(name, pattern, want string) {
	c.t.Helper()
	var got []string
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(c.log(name), -1) {
		got = append(got, m[1])
	}
	if slices.Sort(got); strings.Join(got, " ") != want {
		c.t.Errorf("%s: got %q, want %q in:\n%s", name, got, want, c.log(name))
	}
}

const (
	bodies       = `BODY: (\w+)`
	replicaPorts = `(?m)^ +(?:master|replica) +\d+ +\S+:(\d+) `
)

func TestReplacingAndMovingReplicas(t *testing.T) {
	c := install(t)
	c.perform(
		printed(t, daemonsPage, "Replacing a broker's disk"),
		[]string{"result disk bin/castor status", "lose broker-2", "retry bin/mqadmin sendMessage -t Orders -p second"},
		printed(t, daemonsPage, "Replacing a broker's machine"),
		[]string{"result machine bin/castor status", "result id cat data/broker-1/store/brokerIdentity"},
		printed(t, daemonsPage, "Moving a broker with its store"),
		[]string{"result moved bin/castor status", "cmp id.log data/broker-4/store/brokerIdentity"},
		[]string{`castor() { bin/castor "$@"; }`},
		printed(t, replicasPage, "How long the copy takes"),
		[]string{
			"result keys cat conf/ha/broker-[034].conf",
			// The replica that began empty on the new machine must hold both messages.
			`id=$(awk '$3 ~ /:10971$/ { print $2 }' moved.log)`,
			"grep 'master.*:10971' moved.log ||",
			"  bin/mqadmin electMaster -bn broker-a -b $id",
			`until bin/mqadmin clusterList | grep ' 0 .*:10971'; do sleep; done`,
			"retry result messages bin/mqadmin printMsg -t Orders",
		},
	)
	c.wantResult("disk", replicaPorts, "10911 10931 10951")
	c.wantResult("machine", replicaPorts, "10911 10931 10971")
	c.wantResult("moved", replicaPorts, "10911 10971 10991")
	c.wantResult("keys", `haCatchUpBytesPerSecond=(\d+)`, "209715200 209715200 209715200")
	c.wantResult("messages", bodies, "first second")
}

func TestRestoringOneGroupOfTwo(t *testing.T) {
	c := install(t)
	const send = "retry bin/mqadmin sendMessage -i 0 "
	restore := printed(t, daemonsPage, "Restoring a broker group")
	c.perform(
		[]string{
			"sed 's/broker-a/broker-b/; s/=1091/=1101/; s/=5560/=5565/; s/broker-0/broker-b/; /^minInSync/d' \\",
			"  conf/ha/broker-0.conf >conf/ha/broker-b.conf",
			"start broker-b",
			"until bin/mqadmin clusterList | grep 'broker-b  *0 '; do sleep; done",
			"bin/castor group add broker-b -yes -incomplete",
			send + "-t Orders -b broker-b -p other",
		},
		printed(t, daemonsPage, "Backing up a broker group"),
		[]string{
			send + "-t Orders -b broker-a -p lost",
			"bin/mqadmin updateTopic -c DefaultCluster -t Refunds",
			"result before bin/mqadmin getSyncStateSet -b broker-b",
			"lose broker-0 broker-1 broker-2",
		},
		restore[:1],
		[]string{send + "-t Orders -b broker-b -p meanwhile"},
		restore[1:],
		[]string{
			send + "-t Orders -b broker-a -p new",
			send + "-t Refunds -b broker-a -p refund",
			"result after bin/mqadmin getSyncStateSet -b broker-b",
			"cmp before.log after.log",
			"result messages bin/mqadmin printMsg -t Orders",
			"bin/castor status >status.log || true", // A group of one cannot fail over.
		},
	)
	c.wantResult("messages", bodies, "first meanwhile new other")
	c.wantResult("status", replicaPorts, "10911 10931 10951 11011")
}

// calculate runs the calculation of sizing.md with some inputs replaced.
func calculate(t *testing.T, oldAndNew ...string) (string, error) {
	script := strings.NewReplacer(oldAndNew...).Replace(printed(t, sizingPage, "Calculate")[0])
	out, err := exec.Command("sh", "-c", script).CombinedOutput()
	return string(out), err
}

// figure returns the number after a label.
func figure(t *testing.T, text, label string) float64 {
	t.Helper()
	m := regexp.MustCompile(regexp.QuoteMeta(label) + `[ :=]+([\d.]+)`).FindStringSubmatch(text)
	if m == nil {
		t.Fatalf("no %q in:\n%s", label, text)
	}
	number, err := strconv.ParseFloat(m[1], 64)
	check.NoError(t, err)
	return number
}

func TestSizingCalculation(t *testing.T) {
	t.Parallel()
	out, err := calculate(t)
	check.NoError(t, err)
	for _, step := range manual.Steps(manual.Pages(t, repositoryRoot)[sizingPage]) {
		if step.Sample != "" && step.Sample != out { // Here the numbers count too.
			t.Errorf("the page shows\n%sbut the calculation prints\n%s", step.Sample, out)
		}
	}
	for _, c := range []struct{ old, new, want string }{
		{"measured=7600", "measured=0", "measured must be above 0"},
		{"measured=7600", "measured=3800", " 4 (rate 4, disk 2, network 1)"},
		{"hours=72", "hours=720", " 15 (rate 2, disk 15, network 1)"},
		{"link_mbit=10000", "link_mbit=250", " 4 (rate 2, disk 2, network 4)"},
		{"disk_gib=2000", "disk_gib=10", "must be at least 16"},
		{"rate=5000", "rate=5,000", "plain numbers"},
		{"hours=72", "hours=3d", "plain numbers"},
		{"link_mbit=10000", "link_mbit=0", "above 0"},
		{"peak=7000", "peak=100", "rate is at most peak"},
		{"popping=1", "popping=5", "popping at most readers"},
	} {
		if out, _ := calculate(t, c.old, c.new); !strings.Contains(out, c.want) {
			t.Errorf("with %s, want %q in:\n%s", c.new, c.want, out)
		}
	}
}

// The broker's files are a thousandth of their default size, and so is the reserve of 8 GiB.
func TestSizingPredictsTheDisk(t *testing.T) {
	const messages, pops, reserve = 30000, 500, 8 << 20
	c := install(t)
	c.boot("names", "sh mqnamesrv", "")
	c.boot("broker", "sh mqbroker -n HOST:9876", "brokerIP1=HOST brokerIP2=HOST mappedFileSizeCommitLog=1m "+
		"mappedFileSizeConsumeQueue=20480 maxHashSlotNum=5000 maxIndexNum=20000")
	logEnd := func() float64 {
		c.run("./mqadmin brokerStatus -b HOST:10911 >stats.log", 0, "")
		return figure(t, c.log("stats"), "commitLogMaxOffset")
	}
	c.run("./mqadmin updateTopic -b HOST:10911 -t Orders", 0, "")
	c.sendOrders(messages)
	logged := logEnd()

	c.popOrders(1) // This also stores the consumer group.
	prepared := logEnd()
	c.popOrders(pops)
	perPop := (logEnd() - prepared) / pops
	trial := strings.NewReplacer("mq0", "HOST", "castor ", "./castor ", "-seconds 10", "-messages 100")
	c.run("set -e\n"+trial.Replace(printed(t, sizingPage, "Rate and processors")[0]), 0, "100 messages")
	c.run("sh mqshutdown broker", 0, "OK")

	pulled, err := calculate(t, "popping=1", "popping=0")
	check.NoError(t, err)
	popped, err := calculate(t)
	check.NoError(t, err)
	const perMessage = "one message"
	want := figure(t, popped, perMessage) - figure(t, pulled, perMessage)
	// Slower pops take more of the log each, so only the search checks this figure.
	if !testing.Short() && math.Abs(perPop/want-1) > 0.15 {
		t.Errorf("a pop takes %.0f bytes of the log, and the page says about %.0f", perPop, want)
	}
	script := printed(t, sizingPage, "Calculate")[0]
	retained := figure(t, script, "rate") * figure(t, script, "hours") * 3600 / figure(t, pulled, "groups")
	predicted := figure(t, pulled, "messages, GiB") * (1 << 30) / retained
	stored := (logged + c.allocated("store/consumequeue") + c.allocated("store/index")) / messages
	t.Logf("bytes of a message: predicted %.0f, stored %.0f; of a pop: %.0f", predicted, stored, perPop)
	if math.Abs(stored/predicted-1) > 0.01 {
		t.Errorf("a message takes %.0f bytes, and the page predicts %.0f", stored, predicted)
	}
	if all := c.allocated("store"); all > predicted*messages+reserve {
		t.Errorf("the store takes %.0f bytes, more than the predicted %.0f", all, predicted*messages+reserve)
	}
}

// sendOrders sends messages like those of the example in sizing.md, with the properties that Java's
// client sets: the topic, the tag and the key add up to 40 bytes.
func (c *cluster) sendOrders(count int) {
	client := remoting.NewClient(nil, nil)
	defer client.Close()
	var senders errgroup.Group
	senders.SetLimit(64)
	for i := range count {
		properties := message.AppendProp(nil, message.PropTags, "paid")
		properties = message.AppendProp(properties, message.PropKeys, fmt.Sprintf("order-%012d", i))
		properties = message.AppendProp(properties, "UNIQ_KEY", fmt.Sprintf("%032X", i))
		properties = message.AppendProp(properties, "WAIT", "true")
		h := header.SendMessageRequest{
			ProducerGroup: "p", Topic: "Orders", QueueID: int32(i % 8), Properties: string(properties),
		}
		senders.Go(func() error {
			r, err := client.Call(c.t.Context(), c.host+":10911", code.SendMessage, &h, make([]byte, 1024))
			if err != nil {
				return err
			}
			return r.Err()
		})
	}
	check.NoError(c.t, senders.Wait())
}

// popOrders pops and acknowledges one message at a time, which takes the most room in the log.
func (c *cluster) popOrders(count int) {
	const group = "order-fulfilment-consumers"
	client := remoting.NewClient(nil, nil)
	defer client.Close()
	call := func(rc code.Request, h header.Appender) *remoting.Reply {
		r, err := client.Call(c.t.Context(), c.host+":10911", rc, h, nil)
		check.NoError(c.t, err)
		check.NoError(c.t, r.Err())
		return r
	}
	for range count {
		r := call(code.PopMessage, &header.PopMessageRequest{
			ConsumerGroup: group, Topic: "Orders", MaxMsgNums: 1, InvisibleTime: time.Hour.Milliseconds(),
		})
		var h header.PopMessageResponse
		var v message.View
		check.NoError(c.t, r.Decode(&h))
		check.NoError(c.t, v.Parse(r.Body))
		handle := receipt.Handle{
			StartOffset: v.QueueOffset(), Offset: v.QueueOffset(), BrokerName: "broker",
			PopTimeMs: h.PopTime, InvisibleMs: h.InvisibleTime, ReviveQueue: h.ReviveQid,
		}
		call(code.AckMessage, &header.AckMessageRequest{
			ConsumerGroup: group, Topic: "Orders", ExtraInfo: handle.String(), Offset: handle.Offset,
		})
	}
}

// allocated returns the bytes that the files of a folder take on the disk.
func (c *cluster) allocated(folder string) (bytes float64) {
	check.NoError(c.t, filepath.Walk(filepath.Join(c.dir, folder), func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			bytes += float64(info.Sys().(*syscall.Stat_t).Blocks * 512)
		}
		return err
	}))
	return bytes
}

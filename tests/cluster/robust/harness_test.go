package robust

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestMain(m *testing.M) {
	check.Overlap(3)
	// they serve the process
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/cloudwego/netpoll.(*defaultPoll).Wait"))
}

// patience bounds every wait of these tests: only a server that has stopped answering uses it up.
const patience = 60 * time.Second

// Names that tests share.
const (
	autoKey = "TBW102"
	victim  = "Victim" // the topic of hostile sends that are legal
	group   = "readers"
)

// cluster is a name server and a broker in this process, and a well-behaved client.
type cluster struct {
	testcluster.Client
	dir     string // holds the store
	servers *testcluster.Cluster
	broker  *testcluster.Server
	sent    ledger
}

// start runs a cluster until the test ends. keys go on top of the broker's usual ones.
func start(t testing.TB, keys map[string]string) *cluster {
	return startOn(t, vfs.Unsynced{}, t.TempDir(), keys)
}

func startOn(t testing.TB, fs vfs.FS, dir string, keys map[string]string) *cluster {
	t.Helper()
	servers := testcluster.Start(t, testcluster.Options{ErrorsOnly: true, Keys: testcluster.Keys{
		"brokerName": "b", "storePathRootDir": filepath.Join(dir, "store"), "mappedFileSizeCommitLog": "67108864",
		"mappedFileSizeConsumeQueue": "200000", "maxHashSlotNum": "10000", "maxIndexNum": "40000",
		"metricsExporterType": "PROM", "metricsPromExporterPort": "0",
	}})
	c := &cluster{Client: servers.Client, dir: dir, servers: servers, broker: servers.NewBroker(keys)}
	c.broker.FS = fs
	servers.Restart(c.broker)
	return c
}

// restart stops the broker in order and starts it again on the same store.
func (c *cluster) restart() {
	c.T.Helper()
	c.servers.Shutdown(c.broker)
	c.servers.Restart(c.broker)
}

func (c *cluster) addr() string { return c.broker.Addr }

// must sends a request that has to be answered.
func (c *cluster) must(rc code.Request, h header.Appender, body []byte) *remoting.Reply {
	c.T.Helper()
	return c.Reply(c.addr(), rc, h, body)
}

// want checks the code of an answer.
func (c *cluster) want(want code.Response, rc code.Request, h header.Appender, body []byte) *remoting.Reply {
	c.T.Helper()
	r := c.must(rc, h, body)
	if code.Response(r.Code) != want {
		c.T.Errorf("%s was answered %s %.200q, want %s", rc, code.Response(r.Code), r.Remark, want)
	}
	return r
}

// sendHeader is a plain send.
func sendHeader(topic string, queue int32, props string) *header.SendMessageRequest {
	return &header.SendMessageRequest{ProducerGroup: "producers", Topic: topic, DefaultTopic: autoKey, DefaultTopicQueueNums: 4, QueueID: queue,
		BornTimestamp: 1, Properties: props}
}

// pullHeader reads everything of a queue from offset on, without waiting.
func pullHeader(topic string, queue int32, offset int64) *header.PullMessageRequest {
	return testcluster.Pull(group, topic, queue, offset)
}

// receipt is one acknowledged message.
type receipt struct {
	topic  string
	queue  int32
	offset int64
	body   []byte
	phy    int64 // in the log
	id     string
}

// ledger holds what was acknowledged.
type ledger struct {
	mu   sync.Mutex
	list []receipt
}

func (l *ledger) add(r receipt) {
	l.mu.Lock()
	l.list = append(l.list, r)
	l.mu.Unlock()
}

func (l *ledger) all() []receipt {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]receipt(nil), l.list...)
}

// send stores a message, which must succeed, and notes it.
func (c *cluster) send(topic string, queue int32, body []byte) (receipt, error) {
	r, err := c.Call(c.addr(), code.SendMessage, sendHeader(topic, queue, ""), body)
	if err != nil {
		return receipt{}, fmt.Errorf("send: %w", err)
	}
	var sent header.SendMessageResponse
	if err := r.Decode(&sent); err != nil {
		return receipt{}, err
	}
	_, phy, err := message.ParseID(sent.MsgID)
	if err != nil {
		return receipt{}, err
	}
	got := receipt{topic, sent.QueueID, sent.QueueOffset, body, phy, sent.MsgID}
	c.sent.add(got)
	return got, nil
}

// put is send for the goroutine of the test.
func (c *cluster) put(topic string, queue int32, body []byte) {
	c.T.Helper()
	_, err := c.send(topic, queue, body)
	check.NoError(c.T, err)
}

// read pulls one message back and compares it.
func (c *cluster) read(want receipt) error {
	r, err := c.Call(c.addr(), code.PullMessage, pullHeader(want.topic, want.queue, want.offset), nil)
	if err != nil {
		return fmt.Errorf("pull %s-%d from %d: %w", want.topic, want.queue, want.offset, err)
	}
	var v message.View
	if err := v.Parse(r.Body); err != nil {
		return err
	}
	if v.QueueOffset() != want.offset || !bytes.Equal(v.Body(), want.body) {
		return fmt.Errorf("%s-%d at %d: got %.40q at %d, want %.40q", want.topic, want.queue, want.offset, v.Body(), v.QueueOffset(), want.body)
	}
	return nil
}

// checkAll reads every acknowledged message, restarts the broker and reads them again (R5).
func (c *cluster) checkAll() {
	c.T.Helper()
	for _, when := range []string{"after the attack", "after a restart"} {
		for _, r := range c.sent.all() {
			if err := c.read(r); err != nil {
				c.T.Fatalf("%s: %v", when, err)
			}
		}
		if when == "after the attack" {
			c.restart()
		}
	}
}

// once is while for an attack that is run once.
func (c *cluster) once(rounds int, attack func()) {
	c.T.Helper()
	over := false
	c.while(rounds, func() {
		if over {
			time.Sleep(time.Millisecond) // the well-behaved client has not had its rounds yet
			return
		}
		attack()
		over = true
	})
}

// while runs attack, again and again if it is short, until a well-behaved client has sent and read rounds messages meanwhile,
// each of which must succeed (R4).
func (c *cluster) while(rounds int, attack func()) {
	c.T.Helper()
	var done atomic.Int64
	ctx, cancel := context.WithCancel(context.Background())
	g := lifecycle.New(ctx)
	topic := "Quiet" + strconv.Itoa(len(c.sent.all()))
	g.Go("bystander", func(ctx context.Context) error {
		for ctx.Err() == nil {
			n := done.Load()
			sent, err := c.send(topic, int32(n%4), []byte(fmt.Sprintf("round %d", n)))
			if err == nil {
				err = c.read(sent)
			}
			if err != nil {
				return fmt.Errorf("after %d rounds: %w", n, err)
			}
			if done.Add(1) >= int64(rounds) {
				time.Sleep(2 * time.Millisecond) // It stays, but leaves the processor to others.
			}
		}
		return nil
	})
	for end := time.Now().Add(patience); ; {
		attack()
		if done.Load() >= int64(rounds) || g.Context().Err() != nil {
			break
		}
		if time.Now().After(end) {
			c.T.Errorf("the well-behaved client had only %d answers of %d", done.Load(), rounds)
			break
		}
	}
	cancel()
	if err := g.Stop(); err != nil && !errors.Is(err, context.Canceled) {
		c.T.Errorf("the well-behaved client suffers: %v", err)
	}
}

// size picks the number for a full or a -short run.
func size(full, short int) int {
	if testing.Short() {
		return short
	}
	return full
}

// until waits for a condition.
func until(t testing.TB, what string, ok func() bool) {
	t.Helper()
	check.Within(t, patience, what, ok)
}

// kill starts the broker on a copy of the store as it is on disk while the broker runs: what a broker finds that was killed.
func (c *cluster) kill() {
	c.T.Helper()
	copied := filepath.Join(c.T.TempDir(), "store")
	testcluster.CopyStore(c.T, c.broker, copied)
	c.broker.Conf["storePathRootDir"] = copied
	c.restart()
}

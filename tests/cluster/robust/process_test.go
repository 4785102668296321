package robust

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"regexp"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// process is a broker in a process of its own, with a limit of open files.
type process struct {
	cluster
	server  *testcluster.Process
	files   int
	dataKiB int // The limit of its heap, or 0.
}

func newProcess(t *testing.T, files int, keys map[string]string) *process {
	server := testcluster.NewProcess(t, "broker", "b", testcluster.Merge(testcluster.Keys{
		"fastListenPort": "-1", "brokerName": "b", "mappedFileSizeCommitLog": "33554432", "maxMessageSize": "262144",
	}, keys))
	server.Env = []string{"CASTOR_RUN_DIR=off"}
	client, broker := testcluster.NewClient(t, nil), &testcluster.Server{Addr: server.Addr}
	p := &process{cluster: cluster{Client: client, broker: broker}, server: server, files: files}
	t.Cleanup(func() { p.stop(syscall.SIGKILL) })
	return p
}

func (p *process) launch() {
	// Descriptors that the test has inherited would count against the lowest limits.
	script := fmt.Sprintf(`exec 3>&- 4>&- 5>&- 6>&- 7>&- && ulimit -n %d && exec "$@"`, p.files)
	if p.dataKiB > 0 {
		script = fmt.Sprintf("ulimit -d %d && %s", p.dataKiB, script)
	}
	p.server.Launch("sh", "-c", script, "sh", testcluster.Binary(p.T))
}

// start runs the program and waits until it serves.
func (p *process) start() *process {
	p.T.Helper()
	p.launch()
	p.server.AwaitLog("broker started", 1)
	p.Client = testcluster.NewClient(p.T, nil) // The old one may not have seen its connection end.
	return p
}

// stop sends a signal and waits for the end.
func (p *process) stop(s syscall.Signal) {
	p.T.Helper()
	p.server.End(s)
	// The end of the log, which a failed test prints, has only the last of the goroutines.
	crash := regexp.MustCompile(`(panic|SIGBUS|fatal error)(.*\n){0,60}`).FindString(p.server.Log())
	if crash != "" {
		p.T.Errorf("the broker panicked:\n%s", crash)
	}
}

// TestNoDescriptorsLeft: more connections than the process may open files. Those who are connected go on being served, the store gets
// the files that it needs, and new connections are taken when others have gone.
func TestNoDescriptorsLeft(t *testing.T) {
	t.Parallel()
	p := newProcess(t, 256, map[string]string{"mappedFileSizeCommitLog": "1048576"}).start()
	p.put(victim, 0, []byte("before"))
	var all []*net.TCPConn
	for range 600 {
		nc, err := net.DialTimeout("tcp", p.addr(), time.Second)
		if err != nil {
			break // the backlog is full, too
		}
		all = append(all, nc.(*net.TCPConn))
	}
	t.Cleanup(func() { disperse(all) })
	for _, nc := range all {
		_, _ = nc.Write(request(header.JSON, 9999, 1, nil, nil))
	}
	for i := range 200 { // 20 segments
		if _, err := p.send(victim, int32(i%4), bytes.Repeat([]byte{byte(i)}, 100_000)); err != nil {
			t.Fatalf("after %d messages with %d connections: %v", i, len(all), err)
		}
	}
	disperse(all)
	until(t, "a new connection is served", func() bool {
		nc, err := net.DialTimeout("tcp", p.addr(), time.Second)
		if err != nil {
			return false
		}
		defer nc.Close()
		_ = nc.SetDeadline(time.Now().Add(time.Second))
		_, _ = nc.Write(request(header.JSON, 9999, 1, nil, nil))
		n, _ := nc.Read(make([]byte, 100))
		return n > 0
	})
	readAll(&p.cluster)
	p.stop(syscall.SIGTERM)
	p.start()
	readAll(&p.cluster)
}

// TestKilledUnderAttack kills the broker with hostile peers at work, again and again: what was acknowledged is there afterwards.
func TestKilledUnderAttack(t *testing.T) {
	t.Parallel()
	p := newProcess(t, 1024, nil).start()
	for round := range size(5, 2) {
		var wg sync.WaitGroup
		quit := make(chan struct{})
		for w := range 3 {
			wg.Go(func() { harass(p.addr(), w, quit) })
		}
		for i := range size(300, 40) {
			p.put(victim, int32(i%4), bytes.Repeat([]byte{byte(i)}, 10_000))
		}
		p.stop(syscall.SIGKILL)
		close(quit)
		wg.Wait()
		p.start()
		readAll(&p.cluster)
		t.Logf("round %d: %d messages are there", round, len(p.sent.all()))
	}
}

// harass sends what is legal and mean until quit, or until the broker is gone.
func harass(addr string, w int, quit chan struct{}) {
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	defer nc.Close()
	go func() { // a broker that ends says so on this side; writes may go on waiting for room
		_, _ = io.Copy(io.Discard, nc)
		_ = nc.Close()
	}()
	forgedCRC := message.AppendBatchItem(nil, 0, []byte("x"), message.Props("a\x01b__CRC32#\x011234567890\x02"))
	for i := int32(0); ; i++ {
		var f []byte
		switch w {
		case 0:
			f = request(header.Binary, int32(code.SendBatchMessage), i, batchHeader(victim, ""), forgedCRC)
		case 1:
			f = request(header.JSON, int32(code.SendMessage), i, sendHeader(fmt.Sprintf("T%d", i), 0, "DELAY\x0118\x02"), []byte("x"))
		default:
			f = request(header.JSON, int32(code.HeartBeat), i, nil, []byte(fmt.Sprintf(`{"clientID":"c","consumerDataSet":[{"groupName":"g%d"}]}`, i)))
		}
		select {
		case <-quit:
			return
		default:
		}
		if _, err := nc.Write(f); err != nil {
			return
		}
	}
}

// TestStopsUnderAttack: SIGTERM ends a broker in order, whatever its peers do.
func TestStopsUnderAttack(t *testing.T) {
	t.Parallel()
	p := newProcess(t, 1024, nil).start()
	first, err := p.send(victim, 0, []byte("before"))
	check.NoError(t, err)
	check.NoError(t, p.read(first))
	all := crowd(t, p.addr(), 100)
	h := pullHeader(victim, 0, 1)
	h.SysFlag, h.SuspendTimeoutMillis = 6, 1<<40
	for i, nc := range all {
		switch i % 4 {
		case 0:
			_, _ = nc.Write([]byte{0, 0})
		case 1:
			_, _ = nc.Write(request(header.JSON, int32(code.PullMessage), 1, h, nil))
		case 2:
			_, _ = nc.Write(request(header.JSON, 9999, 1, nil, make([]byte, 1000))[:500])
		}
	}
	quit := make(chan struct{})
	var wg sync.WaitGroup
	for w := range 3 {
		wg.Go(func() { harass(p.addr(), w, quit) })
	}
	for range 10 {
		p.put(victim, 1, []byte("x"))
	}
	p.stop(syscall.SIGTERM)
	close(quit)
	wg.Wait()
	p.start()
	readAll(&p.cluster)
}

package chaos

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"

	"github.com/castor-mq/castor/app/server/child"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

const (
	externalTopic  = "ChaosLoad"
	externalQueues = 8
)

// externalLoad is the program named by -load, usually a producer with an official client. It gets
// the name server's address and a topic, and prints "ok BODY" or "fail REASON" for each send.
type externalLoad struct {
	meter meter
	stop  func()          // May be called more than once.
	acked map[string]bool // The reading goroutine owns it until stop returns.
}

// startExternalLoad returns when the program is sending.
func startExternalLoad(ctx context.Context, l *load, command string) (*externalLoad, error) {
	topic := &body.TopicConfig{
		TopicName: externalTopic, ReadQueueNums: externalQueues, WriteQueueNums: externalQueues,
		Perm: rocketmq.PermReadWrite,
	}
	err := l.atMaster(ctx, func(addr string) error { return l.cluster.ask(requestTimeout).PutTopic(ctx, addr, topic) })
	if err == nil {
		err = retry(ctx, func() error {
			_, err := l.cluster.writeQueues(ctx, externalTopic)
			return err
		})
	}
	if err != nil {
		return nil, fmt.Errorf("create topic %s: %w", externalTopic, err)
	}
	args := append(strings.Fields(command), l.cluster.namesrv.addr, externalTopic)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = child.Attributes()
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	e := &externalLoad{acked: map[string]bool{}}
	running, cancel := context.WithCancel(ctx)
	var reader sync.WaitGroup
	reader.Go(func() {
		defer cancel()
		e.read(out)
	})
	e.stop = sync.OnceFunc(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		reader.Wait()
		_ = cmd.Wait()
	})
	if err := e.meter.waitAcks(running, recoveryAcks); err != nil {
		e.stop()
		return nil, fmt.Errorf("%s (%v): %w", command, cmd.ProcessState, err)
	}
	return e, nil
}

func (e *externalLoad) read(out io.Reader) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		switch result, detail, _ := strings.Cut(lines.Text(), " "); result {
		case "ok":
			e.meter.ack()
			e.acked[detail] = true
		case "fail":
			e.meter.fail(detail)
		}
	}
}

// audit counts the acknowledged messages that are in no queue. The program must be stopped.
func (e *externalLoad) audit(ctx context.Context, l *load) (acked, lost int, err error) {
	acked = len(e.acked)
	found := func(data []byte) { delete(e.acked, string(data)) }
	for queue := range int32(externalQueues) {
		if _, err := l.cluster.readQueue(ctx, l.target(), externalTopic, queue, found); err != nil {
			return 0, 0, err
		}
	}
	return acked, len(e.acked), nil
}

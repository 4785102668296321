package bench

import (
	"bytes"
	"context"
	"strings"
	"sync"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// serveRoutes starts a server that knows only these requests.
func serveRoutes(t *testing.T, routes ...remoting.Route) string {
	t.Helper()
	config := remoting.ServerConfig{Addr: "127.0.0.1:0", Loop: "std"}
	srv, err := remoting.NewServer(config, remoting.NewRouter(zap.NewNop(), routes), zap.NewNop())
	check.NoError(t, err)
	g := lifecycle.New(context.Background())
	g.Go("server", srv.Run)
	t.Cleanup(func() { _ = g.Stop() })
	return srv.Addr().String()
}

func acknowledge(r *remoting.Request) error { return r.OK(nil, nil) }

// sendTo runs a send load on one queue, and returns its exit code and all of its output.
func sendTo(t *testing.T, addr, flags string) (int, string) {
	t.Helper()
	var out bytes.Buffer
	args := strings.Fields("send -t T --queues 1 --size 100 --seconds 600 -b " + addr + " " + flags)
	return runBench(t.Context(), args, &out, &out), out.String()
}

// batchQueue answers each batch with so many ids, and then advances its offset by step.
type batchQueue struct {
	ids, step int

	mu   sync.Mutex
	next int64
	keys map[string]bool // of the messages with a body of 100 bytes
}

func (q *batchQueue) send(r *remoting.Request, _ *header.SendMessageRequest) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for batch := message.Batch(r.Body); len(batch) > 0; {
		item, _, err := batch.Next()
		if err != nil {
			return err
		}
		if len(item.Body) == 100 {
			q.keys[string(item.Properties)] = true
		}
	}
	ids := strings.Repeat(","+strings.Repeat("A", 32), q.ids)[1:]
	answer := header.SendMessageResponse{MsgID: ids, QueueOffset: q.next}
	q.next += int64(q.step)
	return r.OK(&answer, nil)
}

func TestBatches(t *testing.T) {
	for _, c := range []struct {
		ids, step, exit int
		want            string
	}{
		{4, 4, 0, "40 messages"},
		{4, 3, 1, "twice"},
		{4, 5, 1, "gaps"},
		{3, 4, 1, "message id"},
		{5, 4, 1, "message id"},
	} {
		q := &batchQueue{ids: c.ids, step: c.step, keys: map[string]bool{}}
		addr := serveRoutes(t, remoting.Route{Code: code.UpdateAndCreateTopic, Serve: acknowledge},
			remoting.Route{Code: code.SendBatchMessage, Serve: remoting.On(q.send)})
		exit, out := sendTo(t, addr, "--batch 4 --messages 38 --coalesce")
		if exit != c.exit || !strings.Contains(out, c.want) {
			t.Errorf("%+v: exit code %d: %s", c, exit, out)
		}
		q.mu.Lock()
		if exit == 0 && len(q.keys) != 40 {
			t.Errorf("40 messages have %d keys", len(q.keys))
		}
		q.mu.Unlock()
	}
}

func TestBatchFlagsAreChecked(t *testing.T) {
	addr := serveRoutes(t)
	for _, flags := range []string{"--batch -1", "--batch 100000", "--batch 2 --rate 10"} {
		if exit, out := sendTo(t, addr, flags); exit != 1 || !strings.Contains(out, "--batch") {
			t.Errorf("%s: exit code %d: %s", flags, exit, out)
		}
	}
}

func TestOnlyABareLoadAcceptsRepliesWithoutOffsets(t *testing.T) {
	send := remoting.Route{Code: code.SendMessageV2, Serve: acknowledge}
	if exit, out := sendTo(t, serveRoutes(t, send), "--bare --messages 9"); exit != 0 ||
		!strings.Contains(out, "9 messages") {
		t.Errorf("exit code %d: %s", exit, out)
	}
	addr := serveRoutes(t, send, remoting.Route{Code: code.UpdateAndCreateTopic, Serve: acknowledge})
	if exit, out := sendTo(t, addr, "--messages 9"); exit != 1 || !strings.Contains(out, errReply.Error()) {
		t.Errorf("exit code %d: %s", exit, out)
	}
}

package paging

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func serve(t *testing.T, handler func(*remoting.Request) error) Call {
	router := remoting.NewRouter(zap.NewNop(), []remoting.Route{{Code: code.AuthListUser, Serve: handler}})
	server := check.Must(remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"}, router, zap.NewNop()))
	group, client := lifecycle.New(t.Context()), remoting.NewClient(nil, nil)
	group.Go("server", server.Run)
	t.Cleanup(func() { client.Close(); _ = group.Stop() })
	return func(h header.Appender) (*remoting.Reply, error) {
		reply, err := client.Call(t.Context(), server.Addr().String(), code.AuthListUser, h, nil)
		if err != nil {
			return nil, err
		}
		return reply, reply.Err()
	}
}

func initial(row string) string { return row[:1] }

func TestATableMayChangeBetweenPages(t *testing.T) {
	tables := make(chan []string, 3)
	tables <- []string{"d", "b2", "a", "b1", "c", "e", "f"}
	tables <- []string{"0", "d", "e", "f"}
	tables <- []string{"d"}
	call := serve(t, func(r *remoting.Request) error { return ReplyList(r, <-tables, initial) })
	check.Equal(t, "rows", string(check.Must(ReadList(nil, 2, call))), `["a","b2","b1","d","e"]`)
}

func TestATableThatIsLargerThanAFrame(t *testing.T) {
	rows := []string{"a" + strings.Repeat("x", MaxBytes/2), "b" + strings.Repeat("x", MaxBytes/2)}
	call := serve(t, func(r *remoting.Request) error { return ReplyList(r, slices.Clone(rows), initial) })
	check.Equal(t, "bytes", len(check.Must(ReadList(nil, 2, call))), 2*len(rows[0])+len(`["",""]`))
	_, err := call(nil)
	check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "reads it in pages"), true)
	_, err = call(rocketmq.WithFields(nil, rowsField, "0"))
	check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "must be a positive number"), true)
}

func TestPagesMustAdvance(t *testing.T) {
	call := serve(t, func(r *remoting.Request) error {
		return r.OK(rocketmq.WithFields(nil, nextField, "a"), []byte("[]"))
	})
	_, err := ReadList(nil, 0, call)
	check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "malformed response"), true)
}

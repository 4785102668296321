package remoting

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestAForwardedRequestKeepsItsCodeAndItsFields(t *testing.T) {
	const markup = `a":""},"code":25,"extFields":{"b`
	for name, c := range map[string]struct {
		code code.Request
		key  string
		enc  header.Encoding
	}{
		"a send":                     {code.SendMessageV2, markup, header.Binary},
		"the longest key":            {code.SendMessageV2, strings.Repeat("k", maxKeyBytes), header.Binary},
		"a code too high for binary": {code.PopMessage, "k", header.JSON},
		"a key that looks like JSON": {code.UpdateConsumerOffset, markup, header.JSON},
		"a key with a backslash":     {code.UpdateConsumerOffset, `k\`, header.JSON},
	} {
		t.Run(name, func(t *testing.T) {
			master, _ := startServer(t, ServerConfig{}, table(Route{Code: c.code, Serve: func(r *Request) error {
				value, _ := r.Ext(c.key)
				check.Equal(t, "encoding", r.Enc, c.enc)
				r.Reply(code.Success, value, nil, nil)
				return nil
			}}))
			client := newClient(t, nil)
			fields := map[string]string{c.key: "v"}
			head := check.Must(json.Marshal(map[string]any{"code": int(c.code), "extFields": fields}))
			follower, _ := startServer(t, ServerConfig{}, table(Route{Code: c.code, Serve: func(r *Request) error {
				own := NewLane("forward", 1, 1, 0).adopt(r)
				go func() {
					if err := client.Forward(t.Context(), master.at(), own, "hop"); err != nil {
						own.Reply(code.SystemError, err.Error(), nil, nil)
					}
					own.Conn.Flush()
				}()
				return nil
			}}))
			nc := check.Must(net.Dial("tcp", follower.at()))
			t.Cleanup(func() { _ = nc.Close() })
			sizes := binary.BigEndian.AppendUint64(nil, uint64(4+len(head))<<32|uint64(len(head)))
			check.Must(nc.Write(append(sizes, head...)))
			check.Must(io.ReadFull(nc, sizes))
			var reply struct{ Remark string }
			check.NoError(t, json.NewDecoder(nc).Decode(&reply))
			check.Equal(t, "the field at the master", reply.Remark, "v")
		})
	}
}

// Forward passes a request on as it came, with the peer's address in the field mark.
func (cl *Client) Forward(ctx context.Context, addr string, r *Request, mark string) error {
	return cl.ForwardWith(ctx, addr, r, mark, forwarded{&r.Command, mark, r.Conn.RemoteAddr()})
}

package bench

import (
	"context"
	"fmt"
	"net"

	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// With --share, the replicas that survive send their heartbeats in batches over one connection to
// each controller. The controllers get as many heartbeats, but the kernel carries fewer packets,
// so that a small machine can hold the servers and the simulation.

func (f *fleet) openShared(ctx context.Context) error {
	for _, addr := range f.controllers {
		conn, err := f.client.Dial(ctx, addr)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		f.shared = append(f.shared, conn)
		f.work.Go("heartbeat replies", func(ctx context.Context) error {
			if err := f.countReplies(conn); ctx.Err() == nil {
				return fmt.Errorf("read the replies to heartbeats to %s: %w", addr, err)
			}
			return nil
		})
	}
	return nil
}

func (f *fleet) countReplies(conn net.Conn) error {
	var reply remoting.Command
	for in := newFrameReader(conn); ; {
		frame, err := in.next()
		if err == nil && frame == nil {
			err = in.fill()
		} else if err == nil && reply.Parse(frame) == nil && code.Response(reply.Code) == code.Success {
			f.heartbeats.Add(1)
		}
		if err != nil {
			return err
		}
	}
}

// beatSlot sends the heartbeats of one phase. It returns batch for reuse.
func (f *fleet) beatSlot(slot int, batch []byte) []byte {
	command := &remoting.Command{Code: int32(code.BrokerHeartbeat), Language: code.Go}
	for i := slot; i < len(f.replicas); i += heartbeatSlots {
		switch r := f.replicas[i]; {
		case !r.alive.Load():
		case f.opts.share && i%lossStride != 0:
			batch = remoting.AppendCommand(batch, command, r.heartbeat(), nil)
		default:
			r.beat()
		}
	}
	for _, conn := range f.shared {
		_, _ = conn.Write(batch) // The reader reports a broken connection.
	}
	return batch[:0]
}

package controller

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// fenceInterval is the time between two attempts to reach the former quorum.
	fenceInterval = 500 * time.Millisecond
	// fieldFenced marks the refusal of a broker that must stop.
	fieldFenced = "fenced"
)

// keyFenced is present in the storage of a fenced controller.
var keyFenced = []byte("fenced")

var errFenced = errors.New("this controller is fenced because another site was revived: " +
	"empty controllerStorePath and add it to the revived quorum")

// FencedMember is a controller that a revival has excluded.
type FencedMember struct {
	Member
	Cluster uint64 // The former quorum. A controller of any other quorum ignores the fence.
}

// excluded returns the addresses of the fenced controllers that are no members.
func (q *Quorum) excluded() (addrs []string) {
	for _, m := range q.Fenced {
		if _, isMember := q.Members[raftID(m.ID)]; !isMember && !slices.Contains(addrs, m.Addr) {
			addrs = append(addrs, m.Addr)
		}
	}
	return addrs
}

// fenceFormerMembers keeps telling excluded controllers to stop, unless they are voters again.
func (s *Server) fenceFormerMembers(ctx context.Context) error {
	for range lifecycle.Ticks(ctx, s.clock, fenceInterval, nil) {
		var calls sync.WaitGroup
		s.node.view(func(st *State) {
			for _, m := range st.quorum.Fenced {
				if id := raftID(m.ID); !st.quorum.Joined[id] || st.quorum.Members[id] != m.Member {
					calls.Go(func() { s.sendFence(ctx, m) })
				}
			}
		})
		calls.Wait()
	}
	return nil
}

func (s *Server) sendFence(ctx context.Context, m FencedMember) {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	conn, err := s.client.Conn(ctx, m.Addr)
	if err != nil {
		return
	}
	e := envelope{What: whatFence, Cluster: m.Cluster, From: s.node.id, To: raftID(m.ID)}
	if _, err := s.client.Call(ctx, m.Addr, quorumCode, s.node.info(), e.append(nil)); err != nil {
		conn.Close() // After a long partition, TCP would wait for minutes before it retransmits.
	}
}

// acceptFence marks the storage and stops this controller.
func (s *Server) acceptFence() {
	s.work.Go("fence", func(context.Context) error {
		return errors.Join(errFenced, s.store.update(func(meta, _ *tablefile.Bucket) error {
			return meta.Put(keyFenced, []byte{1})
		}))
	})
}

// fail makes Run return err.
func (s *Server) fail(err error) { s.work.Go("storage", func(context.Context) error { return err }) }

// refuseFenced answers the request of a fenced broker, and reports whether it did.
func refuseFenced(r *remoting.Request, g *Group, cluster string, id int64) bool {
	if g == nil || g.Cluster != cluster || !slices.Contains(g.Fenced, id) {
		return false
	}
	r.Reply(code.ControllerInvalidRequest, "this replica is fenced because another site was revived",
		rocketmq.WithFields(nil, fieldFenced, "true"), nil)
	return true
}

// revivedElsewhere reports whether a replica's epoch comes from a revival that this quorum has not
// seen. Such an epoch must stay out of elections, or their masters would outrank the revived site's.
func (g *Group) revivedElsewhere(id int64, epoch int32) bool {
	return g.Replicas[id].Zone != "" && g.MasterEpoch != 0 &&
		election.Generation(epoch) > election.Generation(g.MasterEpoch)
}

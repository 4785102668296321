package ha

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
)

// tailRetry is the pause before the slaves that have not answered are asked again.
const tailRetry = 250 * time.Millisecond

var errFetchingTail = errors.New("after a power loss, this master is still fetching the end of the log from the slaves")

// tailDoubt says why a master's log may lack records that its slaves have.
type tailDoubt struct {
	reason error
	slaves int // The doubt ends when this many slaves follow the master, which shows that none had more.
}

// tailSearch is the progress of RecoverTail.
type tailSearch struct {
	expected int             // The number of slaves that the keys imply, or that followed if more.
	outcomes map[int64]error // The last outcome for each slave that followed, or that is listed.
}

// expectedSlaves returns the number of slaves that the keys of a master imply.
func expectedSlaves(c *conf.Broker) int {
	replicas := max(1, c.TotalReplicas)
	if c.BrokerRole == "SYNC_MASTER" {
		replicas = max(replicas, c.InSyncReplicas, 2)
	}
	return int(replicas) - 1
}

// isFinal reports whether asking a slave again could not change the outcome.
func isFinal(outcome error) bool {
	refusal, refused := errors.AsType[*code.Error](outcome)
	if !refused {
		return outcome == nil
	}
	return refusal.Code == code.RequestCodeNotSupported || refusal.Code == code.InvalidParameter
}

func (s *tailSearch) done() bool {
	isOpen := func(outcome error) bool { return !isFinal(outcome) }
	return len(s.outcomes) >= s.expected && !slices.ContainsFunc(slices.Collect(maps.Values(s.outcomes)), isOpen)
}

// failure returns the reason why a slave may still have more than the master, or nil.
func (s *tailSearch) failure() error {
	for _, id := range slices.Sorted(maps.Keys(s.outcomes)) {
		if err := s.outcomes[id]; err != nil {
			return err
		}
	}
	if len(s.outcomes) < s.expected {
		return fmt.Errorf("the name servers list %d of %d slaves, so the logs of the others cannot be checked",
			len(s.outcomes), s.expected)
	}
	return nil
}

// RecoverTail fetches the records that a power loss took from this log and left in a slave's. They
// may have been acknowledged, and a slave never drops them. It waits for all slaves, up to
// slaveTailWaitMillis, unless the store has evidence that it has lost no write. Even then it asks those
// that run, because a store cannot know that it is an old copy. It fetches nothing into the store of
// another group.
//
// Call it before Start, with the store running. If it fails or ctx ends, the next start repeats it.
func (m *Master) RecoverTail(ctx context.Context) error {
	m.checkOrigin(ctx)
	if m.CheckGroup() != nil {
		return nil
	}
	return m.fetchTail(ctx)
}

func (m *Master) fetchTail(ctx context.Context) error {
	st := m.cfg.Store
	_, powerLoss := st.Sound()
	nothingToFetch := !powerLoss && len(m.followers) == 0
	if nothingToFetch {
		return nil
	}
	m.doubt.Store(&tailDoubt{reason: errFetchingTail})
	began := st.Log.End()
	st.Demote(store.ErrNotMaster)
	search, err := m.searchTail(ctx, powerLoss)
	if err == nil {
		err = st.Promote()
	}
	if err == nil {
		err = st.AwaitDispatch(ctx)
	}
	if err != nil {
		return fmt.Errorf("this master cannot start: fetch from its slaves the messages missing at the end of its "+
			"CommitLog: %w", err)
	}
	if end := st.Log.End(); end > began {
		m.cfg.Log.Warn("fetched the records that a power loss had taken from this log",
			zap.Int64("from", began), zap.Int64("to", end))
	}
	m.doubt.Store(nil)
	if err := search.failure(); err != nil && powerLoss {
		reason := fmt.Errorf("acknowledged messages after log offset %d may be missing since a power loss (%w); "+
			"if a slave has them, make it master, or empty its store to accept the loss", st.Log.End(), err)
		m.doubt.Store(&tailDoubt{reason, max(search.expected, len(search.outcomes))})
		m.cfg.Log.Error("this master serves without having compared its log with every slave's, "+
			"so it may lack messages that a slave has", zap.Error(reason))
	}
	return st.SetSound()
}

// searchTail copies from each slave in turn. Their logs are prefixes of one log, so the order does
// not matter. It fails only if ctx ends or the local log cannot be written.
func (m *Master) searchTail(ctx context.Context, wait bool) (*tailSearch, error) {
	keys := m.cfg.Conf()
	s := &tailSearch{expected: max(expectedSlaves(keys), len(m.followers)), outcomes: map[int64]error{}}
	for id := range m.followers {
		if id < replica.FirstJavaID {
			s.outcomes[id] = fmt.Errorf(
				"slave %d followed this master, and no name server lists it; slaveTailWaitMillis limits the wait", id)
		}
	}
	deadline := time.Now().Add(millis(keys.SlaveTailWaitMillis))
	for round := 0; ; round++ {
		group, _ := m.members(ctx) // Slaves that are not listed count as missing.
		for _, id := range slices.Sorted(maps.Keys(group)) {
			outcome, asked := s.outcomes[id]
			settled := asked && isFinal(outcome)
			if id == 0 || group[id] == m.cfg.Addr || settled {
				continue
			}
			var err error
			s.outcomes[id], err = m.copyTail(ctx, group[id])
			if err != nil {
				return nil, err
			}
		}
		if !wait || s.done() || !time.Now().Before(deadline) {
			return s, ctx.Err()
		}
		if round == 0 {
			m.cfg.Log.Warn("after a power loss this master waits for its slaves, which may have more of the log; "+
				"start them, or restart with a lower slaveTailWaitMillis to accept a loss",
				zap.Int64("slaveTailWaitMillis", keys.SlaveTailWaitMillis), zap.Error(s.failure()))
		}
		if !clock.Sleep(ctx, clock.Real{}, tailRetry) {
			return nil, ctx.Err()
		}
	}
}

// copyTail appends the records that a slave has after the end of this log. outcome is a failure of
// the slave, and err one of the local log.
func (m *Master) copyTail(ctx context.Context, addr string) (outcome, err error) {
	log := m.cfg.Store.Log
	for {
		q, err := m.tailRequest(log.End())
		if err != nil {
			return nil, err
		}
		records, failure := m.callSlave(ctx, addr, code.FetchLogTail, fastjson.Marshal(&q))
		if failure != nil || len(records) == 0 {
			return failure, nil
		}
		if failure := log.VerifyRecords(records, q.Offset); failure != nil {
			return fmt.Errorf("verify the CommitLog records from slave %s: %w", addr, failure), nil
		}
		if err := errors.Join(log.AppendRaw(q.Offset, records), log.Write()); err != nil {
			return nil, err
		}
	}
}

// tailRequest asks for the records that continue this log from an offset on.
func (m *Master) tailRequest(offset int64) (q TailRequest, err error) {
	log := m.cfg.Store.Log
	q = TailRequest{BrokerName: m.cfg.Conf().BrokerName, Offset: offset, SegmentSize: log.SegmentSize()}
	q.SumFrom = max(min(log.Min(), offset), offset-tailSumBytes, (offset-1)/q.SegmentSize*q.SegmentSize)
	q.Sum, err = sumOf(log, q.SumFrom, offset)
	return q, err
}

// CheckTail returns the reason why this log may lack records that a slave has, or nil.
func (m *Master) CheckTail() error {
	d := m.doubt.Load()
	if d == nil {
		return nil
	}
	if d.slaves > 0 && len(m.node.Status().Acked) >= d.slaves {
		m.doubt.CompareAndSwap(d, nil)
		return nil
	}
	return d.reason
}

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
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
)

// fetchTimeout leaves a slave time to finish the send of a message that is escaping.
const fetchTimeout = 5 * time.Second

// Start takes over the progress of acting masters, and then begins the term. A master on another group's
// store does neither.
func (m *Master) Start() error {
	if m.CheckGroup() != nil {
		return nil
	}
	if keys := m.cfg.Conf(); keys.EnableSlaveActingMaster {
		err := m.takeOver(context.Background(), localProgress{m.cfg.Progress}.read) // It may have been a slave.
		if !keys.SkipPreOnline {
			err = errors.Join(err, m.takeOverFromSlaves(context.Background()))
		}
		if err != nil {
			m.cfg.Log.Warn("going online without the consumer offsets of every acting master; messages may be repeated",
				zap.Error(err))
		}
	}
	return m.Standalone.Start()
}

// watchActing takes over the progress of slaves that acted while this master was cut off, or that
// were away when it started.
func (m *Master) watchActing(ctx context.Context) error {
	for clock.Sleep(ctx, clock.Real{}, millis(m.cfg.Conf().SyncBrokerMemberGroupPeriod)) {
		if err := m.takeOverFromSlaves(ctx); errors.Is(err, errReplay) && ctx.Err() == nil {
			m.cfg.Log.Error("the consumer offsets and other delivery progress of an acting master were not taken "+
				"over, so messages may be delivered again; retrying", zap.Error(err))
			clock.Sleep(ctx, clock.Real{}, actingPause)
		}
	}
	return nil
}

var errReplay = errors.New("cannot write the locally saved consumer progress to the CommitLog")

func (m *Master) takeOverFromSlaves(ctx context.Context) error {
	group, err := m.members(ctx)
	for _, id := range slices.Sorted(maps.Keys(group)) {
		if addr := group[id]; id != 0 && addr != m.cfg.Addr {
			read := func(from int64) ([]byte, error) { return m.fetch(ctx, addr, from) }
			err = errors.Join(err, m.takeOver(ctx, read))
		}
	}
	return err
}

func (m *Master) fetch(ctx context.Context, addr string, from int64) ([]byte, error) {
	request := fastjson.Marshal(&ProgressRequest{BrokerName: m.cfg.Conf().BrokerName, Offset: from})
	return m.callSlave(ctx, addr, code.FetchActingProgress, request)
}

// callSlave sends a request body to a slave, and returns the body of the answer.
func (m *Master) callSlave(ctx context.Context, addr string, rc code.Request, request []byte) ([]byte, error) {
	reply, err := cluster.Via(m.cfg.Client, fetchTimeout).Call(ctx, addr, cluster.Request{Code: rc, Body: request})
	if err != nil {
		return nil, fmt.Errorf("send a request to slave %s: %w", addr, err)
	}
	return reply.Body, nil
}

// takeOver replays one side log. Each read tells its owner that the earlier chunks are durable. A
// running term is replaced, so that its services start from the merged state.
func (m *Master) takeOver(ctx context.Context, read func(from int64) ([]byte, error)) error {
	chunk, err := read(0)
	if err != nil || len(chunk) == 0 {
		return err
	}
	m.termMu.Lock()
	defer m.termMu.Unlock()
	if m.leaving {
		return nil
	}
	running := m.cfg.Journal.Active()
	if running != nil {
		running.SetDraining(true)
		running.Drain()
		running.Stop()
		defer func() {
			m.begin(replica.Role{}, true).term.Start()
			m.notify()
		}()
	}
	term := m.cfg.Journal.NewTerm(0)
	st := m.cfg.Store
	defer term.End()
	replay := m.cfg.Progress.Replayer(term, running != nil)
	size := int64(0)
	if err = st.AwaitDispatch(ctx); err == nil {
		size, err = replayChunks(chunk, read, func(b []byte) error { return errors.Join(replay(b), st.AwaitDispatch(ctx)) })
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errReplay, err)
	}
	m.cfg.Log.Info("took over the consumer offsets and other delivery progress that a slave recorded as acting "+
		"master; this master continues from them", zap.Int64("bytes", size))
	return nil
}

// replayChunks replays a side log, given its first chunk, and returns the number of bytes replayed.
func replayChunks(chunk []byte, read func(int64) ([]byte, error), replay func([]byte) error) (size int64, err error) {
	for err == nil && len(chunk) > 0 {
		if err = replay(chunk); err == nil {
			size += int64(len(chunk))
			chunk, err = read(size)
		}
	}
	return size, err
}

// localProgress reads this broker's own side log as a slave would hand it back.
type localProgress struct{ Progress }

func (p localProgress) read(from int64) ([]byte, error) {
	chunk, err := p.Read(from)
	if err == nil && len(chunk) == 0 && from > 0 {
		err = p.Discard()
	}
	return chunk, err
}

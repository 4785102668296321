// Package javasync copies the metadata of a Java master, which is not in its log, to a replica.
//
// Topics and groups take effect at once. Consumer and delay offsets take effect when the local log
// has reached the end that the master's had when they were read. A promotion can therefore repeat a
// message, but not skip one.
//
// Java: SlaveSynchronize.
package javasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/unsupported"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

const (
	// interval is the pause between two rounds.
	interval = time.Second
	// logPollInterval is the pause between two looks at the end of the local log.
	logPollInterval = 10 * time.Millisecond
	requestTimeout  = 10 * time.Second
	// lastRoundTimeout bounds the round after the connection has ended, which delays a promotion.
	lastRoundTimeout = 500 * time.Millisecond
)

// Syncer serves one replica. Its exported fields must be set before use.
type Syncer struct {
	Store      *store.Store
	Client     *remoting.Client
	Clock      clock.Clock
	Log        *zap.Logger
	Controlled bool // The value of enableControllerMode.
	// DespiteLosses is the value of takeOverDespiteLosses.
	DespiteLosses bool

	currentAsOf atomic.Int64
}

// CurrentAsOf returns the Unix time in milliseconds up to which log and metadata are complete. It
// is 0 before that is first the case, and while no Java master is followed.
func (s *Syncer) CurrentAsOf() int64 { return s.currentAsOf.Load() }

// Inspect implements replica.Config.InspectJava.
func (s *Syncer) Inspect(ctx context.Context, addr string) (*replica.JavaMaster, error) {
	m := &master{Syncer: s, addr: addr}
	extent, err := m.extent(ctx)
	if extent == nil {
		return nil, err
	}
	if err := m.checkConfig(ctx); err != nil {
		return nil, err
	}
	if err := m.checkLosses(ctx); err != nil {
		return nil, err
	}
	extent.CopyMetadata = m.run
	return extent, nil
}

// master is the state of one connection to a Java master.
type master struct {
	*Syncer
	addr        string
	waiting     *progress // Read, but ahead of the local log.
	queuesKnown bool
	keys        []conf.Property // The master's.
	warned      []string        // The losses that were last logged.
}

// progress is the state that is valid for the log up to end.
type progress struct {
	rows        []state.Change
	queues      map[body.MessageQueue]body.TopicOffset
	end, readMs int64
}

func (m *master) get(ctx context.Context, rc code.Request, h header.Appender) ([]byte, error) {
	reply, err := cluster.Via(m.Client, requestTimeout).Call(ctx, m.addr, cluster.Request{Code: rc, Header: h})
	if err != nil {
		return nil, fmt.Errorf("send %v to the Java master: %w", rc, err)
	}
	return reply.Body, nil
}

func (m *master) getJSON(ctx context.Context, rc code.Request, h header.Appender, v any) error {
	data, err := m.get(ctx, rc, h)
	if err != nil {
		return err
	}
	return fastjson.UnmarshalTrusted(data, v)
}

// extent returns the bounds of the master's log, or nil if the master is Castor.
func (m *master) extent(ctx context.Context) (*replica.JavaMaster, error) {
	var info body.KVTable
	err := m.getJSON(ctx, code.GetBrokerRuntimeInfo, nil, &info)
	status := adminext.DecodeBrokerStatus(info.Table)
	if err != nil || status.IsCastor {
		return nil, err
	}
	if !status.LogStart.Ok || !status.LogEnd.Ok {
		return nil, errors.New("the Java master's status lacks a number for commitLogMinOffset or commitLogMaxOffset")
	}
	return &replica.JavaMaster{Min: max(status.LogStart.V, 0), End: status.LogEnd.V}, nil // An empty log begins at -1.
}

// checkConfig compares the settings that Java's protocols assume to be equal.
func (m *master) checkConfig(ctx context.Context) error {
	text, err := m.get(ctx, code.GetBrokerConfig, nil)
	if err != nil {
		return err
	}
	own := map[string]string{
		"mappedFileSizeCommitLog": strconv.FormatInt(m.Store.Log.SegmentSize(), 10),
		"enableControllerMode":    strconv.FormatBool(m.Controlled),
	}
	m.keys, err = conf.ParseProperties(text)
	for _, p := range m.keys {
		if want, ok := own[p.Key]; ok && p.Value != want {
			return fmt.Errorf("cannot replicate while a setting differs: %s is %.32q on the Java master and %q here",
				p.Key, p.Value, want)
		}
	}
	return err
}

// checkLosses keeps an empty replica from joining a master whose data it would hide after a
// promotion. One that has joined before must keep following, and only warns.
func (m *master) checkLosses(ctx context.Context) error {
	joined, err := m.Store.JavaImportDeferred()
	if err != nil || joined || m.DespiteLosses || m.Store.Log.End() > 0 {
		return err
	}
	rows, err := m.rows(ctx, map[code.Request]string{code.GetAllTopicConfig: "topics.json"})
	if err != nil {
		return err
	}
	if err := m.losses(rows).Refusal(); err != nil {
		return fmt.Errorf("cannot follow the Java master %s: %w", m.addr, err)
	}
	return nil
}

func (m *master) losses(rows []state.Change) *unsupported.Losses {
	var losses unsupported.Losses
	for _, row := range rows {
		if row.Kind == state.KindTopicPut {
			losses.AddMasterTopic(row.Topic, row.TopicConfig.Attributes)
		}
	}
	for _, p := range m.keys {
		losses.AddMasterKey(p.Key, p.Value)
	}
	return &losses
}

// warnOfLosses logs the losses whenever they change.
func (m *master) warnOfLosses(rows []state.Change) {
	lines := m.losses(rows).Lines()
	if len(lines) > 0 && !slices.Equal(lines, m.warned) {
		m.Log.Warn("the Java master uses features that Castor lacks; "+
			"they stop working when this replica becomes master", zap.Strings("losses", lines))
	}
	m.warned = lines
}

func (m *master) run(ctx context.Context) {
	defer m.currentAsOf.Store(0)
	for failing := false; ctx.Err() == nil; {
		err := m.read(ctx)
		for next := time.Now().Add(interval); ctx.Err() == nil && time.Now().Before(next); {
			if err == nil {
				err = m.applyProgress()
			}
			time.Sleep(logPollInterval)
		}
		if err != nil && !failing && ctx.Err() == nil {
			m.Log.Warn("the metadata of the Java master cannot be copied; retrying", zap.Error(err))
		}
		failing = err != nil
	}
	// After a planned switch the former master still answers.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastRoundTimeout)
	defer cancel()
	if err := errors.Join(m.read(ctx), m.applyProgress()); err != nil {
		m.Log.Info("the final copy has failed, so the metadata of the Java master stays as it was last copied",
			zap.Error(err))
	}
}

// read copies topics and groups, and reads the progress unless an earlier one is waiting.
func (m *master) read(ctx context.Context) error {
	p := &progress{readMs: m.Clock.NowMs()}
	rows, err := m.rows(ctx, map[code.Request]string{
		code.GetAllTopicConfig: "topics.json", code.GetAllSubscriptionGroupConfig: "subscriptionGroup.json",
		code.GetAllMessageRequestMode: "messageRequestMode.json",
	})
	if err != nil {
		return err
	}
	m.warnOfLosses(rows)
	m.Store.State.Mirror(p.readMs, rows, state.KindTopicPut, state.KindGroupPut, state.KindForbiddenPut,
		state.KindRequestModePut, state.KindQueueMappingPut)
	if m.waiting != nil {
		return nil
	}
	p.queues, err = m.queues(ctx)
	if err != nil {
		return err
	}
	p.rows, err = m.rows(ctx, map[code.Request]string{
		code.GetAllConsumerOffset: "consumerOffset.json", code.GetAllDelayOffset: "delayOffset.json",
	})
	if err != nil {
		return err
	}
	extent, err := m.extent(ctx)
	if extent != nil {
		p.end = extent.End
		m.waiting = p
	}
	return err
}

// rows reads tables, each of which has the form of a file.
func (m *master) rows(ctx context.Context, files map[code.Request]string) (all []state.Change, _ error) {
	for rc, name := range files {
		data, err := m.get(ctx, rc, nil)
		if rc == code.GetAllMessageRequestMode && cluster.Code(err) == code.RequestCodeNotSupported {
			continue // Release 4 has no request modes.
		}
		if err != nil {
			return nil, err
		}
		rows, err := state.ParseJava(name, data)
		if err != nil {
			return nil, fmt.Errorf("parse the Java master's answer to %v: %w", rc, err)
		}
		all = append(all, rows...)
	}
	return all, nil
}

// queues reads the ends of all queues, if some may have no message left in the log.
func (m *master) queues(ctx context.Context) (map[body.MessageQueue]body.TopicOffset, error) {
	if m.queuesKnown || m.Store.Log.Min() == 0 {
		return nil, nil
	}
	all := map[body.MessageQueue]body.TopicOffset{}
	for _, topic := range m.Store.State.Topics() {
		var stats body.TopicStatsTable
		h := header.GetTopicStatsInfoRequest{Topic: topic.TopicName}
		if err := m.getJSON(ctx, code.GetTopicStatsInfo, &h, &stats); err != nil {
			return nil, err
		}
		maps.Copy(all, stats.OffsetTable)
	}
	return all, nil
}

func (m *master) applyProgress() error {
	p := m.waiting
	if p == nil || m.Store.Log.End() < p.end {
		return nil
	}
	if p.queues != nil && m.Store.Dispatched() < p.end {
		return nil
	}
	for q, offsets := range p.queues {
		if err := m.Store.ContinueQueue(q.Topic, q.QueueID, offsets.MaxOffset); err != nil {
			return err
		}
	}
	m.Store.State.Mirror(p.readMs, p.rows, state.KindOffsetPut, state.KindDelayOffsetPut)
	if err := m.Store.SaveUnlogged(p.queues != nil); err != nil {
		return err
	}
	m.waiting = nil
	m.queuesKnown = true
	m.currentAsOf.Store(p.readMs)
	return nil
}

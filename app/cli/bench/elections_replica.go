package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// These values are those of a broker with default settings.
const (
	simPollPeriod       = time.Second // Of role queries, and of heartbeats to the name server.
	simNamesrvTimeoutMs = 10_000
	simIncarnation      = 1<<32 + 1
)

// simOwnTopics is the number of topics of a group besides sharedTopic.
const simOwnTopics = 10

// simRole has no master while its epoch is sealed.
type simRole struct {
	master int64
	epoch  int32
}

// simReplica sends the requests of a broker in controller mode, over connections of its own. It has
// no log, so it assumes a role at once.
type simReplica struct {
	*fleet
	group    string
	id       int64
	store    int // The id of its store.
	notified chan simRole

	// These fields are set before alive.
	addr       string
	client     *cluster.Tool
	links      []*heartbeatLink
	disconnect context.CancelFunc

	known election.Membership // The last one with a master. Only one goroutine uses it at a time.

	alive atomic.Bool
	epoch atomic.Int32
}

type heartbeatLink struct {
	conn    *remoting.Conn
	waiting atomic.Bool
}

func withLevel(h header.Appender, fields ...string) header.Appender {
	return rocketmq.WithFields(h, append(fields, "formatLevel", strconv.Itoa(int(format.Current)))...)
}

// join listens, registers with the controllers and starts the heartbeats.
func (r *simReplica) join(ctx context.Context) (err error) {
	r.client, err = cluster.OpenTool(os.Getenv, nil)
	if err != nil {
		return err
	}
	r.client.Timeout = simCallTimeout
	ctx, r.disconnect = context.WithCancel(ctx)
	listener, err := net.Listen("tcp", net.JoinHostPort(r.host, "0"))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() {
		_ = listener.Close()
		r.client.Close()
	})
	r.addr = listener.Addr().String()
	r.work.Go("notifications", func(context.Context) error { return r.accept(ctx, listener) })
	apply := &header.ApplyBrokerIdRequest{
		ClusterName: simCluster, BrokerName: r.group, AppliedBrokerID: r.id,
		RegisterCheckCode: fmt.Sprintf("%s;0;level=%d", r.addr, format.Current),
	}
	if _, err := r.callLeader(ctx, r.client, code.ControllerApplyBrokerID, withLevel(apply), nil); err != nil {
		return err
	}
	if err := r.register(ctx); err != nil {
		return err
	}
	for _, addr := range r.controllers {
		conn, err := r.client.Conns.Conn(ctx, addr)
		if err != nil {
			return err
		}
		r.links = append(r.links, &heartbeatLink{conn: conn})
	}
	r.alive.Store(true)
	_, err = r.callLeader(ctx, r.client, code.BrokerHeartbeat, r.heartbeat(), nil)
	return err
}

// register repeats the registration until the controllers record the store, which a new quorum does
// only when it has its format level.
func (r *simReplica) register(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, simCallTimeout)
	defer cancel()
	for attempt := 1; ; attempt++ {
		h := withLevel(&header.RegisterBrokerToControllerRequest{
			ClusterName: simCluster, BrokerName: r.group, BrokerID: r.id, BrokerAddress: r.addr,
		}, "inheritsSyncStateSet", "true", "incarnation", fmt.Sprint(simIncarnation), "attempt", strconv.Itoa(attempt),
			"minInSyncReplicas", "2", election.FieldStore, strconv.Itoa(r.store))
		reply, err := r.callLeader(ctx, r.client, code.ControllerRegisterBroker, h, nil)
		if err != nil {
			return err
		}
		if _, isRecorded := reply.Ext(election.FieldGroupLevel); isRecorded {
			return nil
		}
		if !clock.Pause(ctx, simRetryPause) {
			return fmt.Errorf("the controllers record no stores, so they are not Castor's: %w", ctx.Err())
		}
	}
}

// lose ends all requests and, unless the loss is silent, closes the port and the connections.
func (r *simReplica) lose() {
	r.alive.Store(false)
	if !r.opts.silent {
		r.disconnect()
	}
}

func (r *simReplica) heartbeat() header.Appender {
	timeout := r.opts.timeout
	if !r.founded.Load() { // The setup saturates a small machine, and is not measured.
		timeout = max(timeout, simCallTimeout)
	}
	return withLevel(&header.BrokerHeartbeatRequest{
		ClusterName: simCluster, BrokerName: r.group, BrokerAddr: r.addr, BrokerID: header.Some(r.id),
		Epoch: header.Some(r.epoch.Load()), MaxOffset: header.Some[int64](0), ConfirmOffset: header.Some[int64](0),
		HeartbeatTimeoutMillis: header.Some(timeout.Milliseconds()),
		ElectionPriority:       header.Some[int32](math.MaxInt32),
	}, "incarnation", fmt.Sprint(simIncarnation))
}

// beat sends a heartbeat to each controller that has answered the previous one.
func (r *simReplica) beat() {
	h := r.heartbeat()
	for _, link := range r.links {
		if link.waiting.Swap(true) {
			continue
		}
		link.conn.Go(code.BrokerHeartbeat, h, nil, func(reply *remoting.Reply, err error) {
			link.waiting.Store(false)
			if err == nil && reply.Err() == nil {
				r.heartbeats.Add(1)
			}
		})
	}
}

// run follows the group's role and keeps the registration with the name server alive.
func (r *simReplica) run(ctx context.Context) error {
	poll := time.NewTimer(rand.N(simPollPeriod))
	renew := time.NewTimer(rand.N(simPollPeriod))
	defer poll.Stop()
	defer renew.Stop()
	var err error
	for r.alive.Load() && ctx.Err() == nil {
		if err != nil {
			return fmt.Errorf("run the simulated replica %d of %s: %w", r.id, r.group, err)
		}
		select {
		case <-ctx.Done():
		case role := <-r.notified:
			if role.master > 0 {
				err = r.assume(ctx, role)
			}
			poll.Reset(0) // A broker confirms a notification.
		case <-poll.C:
			err = r.askRole(ctx)
			poll.Reset(simPollPeriod/2 + rand.N(simPollPeriod/2))
		case <-renew.C:
			renew.Reset(simPollPeriod)
			h := &header.BrokerHeartbeatRequest{ClusterName: simCluster, BrokerName: r.group, BrokerAddr: r.addr}
			_, err = r.client.Conns.Call(ctx, r.namesrv, code.BrokerHeartbeat, h, nil)
		}
	}
	return nil
}

// awaitMaster takes part in the first election of a group.
func (r *simReplica) awaitMaster(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, electionDeadline)
	defer cancel()
	for {
		if err := r.askRole(ctx); err != nil || r.epoch.Load() > 0 {
			return err
		}
		if !clock.Pause(ctx, simRetryPause) {
			return fmt.Errorf("%s got no master: %w", r.group, ctx.Err())
		}
	}
}

// askRole assumes the role that the controllers state, or reports if the group has no master.
func (r *simReplica) askRole(ctx context.Context) error {
	question := withLevel(&header.GetReplicaInfoRequest{BrokerName: r.group})
	reply, err := r.callLeader(ctx, r.client, code.ControllerGetReplicaInfo, question, nil)
	if err != nil {
		return err
	}
	var h header.GetReplicaInfoResponse
	if err := reply.Decode(&h); err != nil {
		return err
	}
	if h.MasterBrokerID.V <= 0 {
		return r.report(ctx, h.MasterEpoch.V)
	}
	text, _ := reply.Ext(election.FieldMembership)
	r.known, err = election.Decode[election.Membership](text)
	if err != nil {
		return fmt.Errorf("read the membership: %w", err)
	}
	return r.assume(ctx, simRole{h.MasterBrokerID.V, h.MasterEpoch.V})
}

// report takes part in the election of a sealed epoch. Epoch 0 is that of a new group, whose first
// report has the controllers seal one.
func (r *simReplica) report(ctx context.Context, sealed int32) error {
	log := election.Position{Epoch: r.epoch.Load(), End: int64(r.epoch.Load())} // Each term has one byte.
	report := election.Report{
		Incarnation: simIncarnation, Sealed: sealed, Floor: max(sealed, 1),
		Log: log, Synced: log, Continuous: log.End > 0, Known: r.known,
	}
	elect := &header.ElectMasterRequest{ClusterName: simCluster, BrokerName: r.group, BrokerID: r.id}
	h := rocketmq.WithFields(elect, election.FieldReport, election.Encode(report))
	_, err := r.callLeader(ctx, r.client, code.ControllerElectMaster, h, nil)
	return err
}

// assume registers a newer role with the name server.
func (r *simReplica) assume(ctx context.Context, role simRole) error {
	if role.epoch <= r.epoch.Load() || !r.alive.Load() {
		return nil
	}
	r.epoch.Store(role.epoch)
	h := &header.RegisterBrokerRequest{
		ClusterName: simCluster, BrokerName: r.group, BrokerAddr: r.addr, HAServerAddr: r.addr,
		HeartbeatTimeoutMillis: header.Some[int64](simNamesrvTimeoutMs),
	}
	if role.master != r.id {
		h.BrokerID = r.id
	}
	var b body.RegisterBrokerBody
	table := &b.TopicConfigSerializeWrapper
	table.DataVersion.StateVersion = int64(role.epoch)
	table.TopicConfigTable = map[string]body.TopicConfig{}
	for i, name := 0, sharedTopic; i <= simOwnTopics; i, name = i+1, fmt.Sprint(r.group, "-", i) {
		table.TopicConfigTable[name] = body.TopicConfig{TopicName: name, ReadQueueNums: 4, WriteQueueNums: 4, Perm: 6}
	}
	full := rocketmq.WithFields(h, routeext.FullTable, "true", routeext.ReplicaID, fmt.Sprint(r.id))
	err := r.client.Do(ctx, r.namesrv, cluster.Request{Code: code.RegisterBroker, Header: full, Body: b.Encode(false)})
	if err == nil && role.master == r.id && role.epoch > 1 {
		select {
		case r.promoted <- r:
		default: // Only needless elections can fill the channel, and their epochs show them.
		}
	}
	return err
}

// accept reads one notification from each connection and closes it, which saves file descriptors.
func (r *simReplica) accept(ctx context.Context, listener net.Listener) error {
	for {
		conn, err := listener.Accept()
		if err != nil && ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		_ = conn.SetDeadline(time.Now().Add(simPollPeriod))
		if role, ok := readNotification(conn); ok {
			select {
			case r.notified <- role:
			default: // The pending notification causes a query.
			}
		}
		_ = conn.Close()
	}
}

func readNotification(conn io.Reader) (simRole, bool) {
	frame := make([]byte, 1024)
	if _, err := io.ReadFull(conn, frame[:4]); err != nil {
		return simRole{}, false
	}
	frame = frame[:min(4+int(binary.BigEndian.Uint32(frame)), len(frame))]
	_, err := io.ReadFull(conn, frame[4:])
	var c remoting.Command
	var h header.NotifyBrokerRoleChangedRequest
	ok := err == nil && c.Parse(frame[4:]) == nil && code.Request(c.Code) == code.NotifyBrokerRoleChanged &&
		c.Decode(&h) == nil
	return simRole{h.MasterBrokerID.V, h.MasterEpoch.V}, ok
}

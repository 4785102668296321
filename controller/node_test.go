package controller

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
)

// founder returns the first of some members. It does not run, and its messages are lost.
func founder(t *testing.T, members int) *node {
	var peers []Member
	for i := range members {
		peers = append(peers, Member{fmt.Sprint("n", i), fmt.Sprint("controller", i)})
	}
	n := check.Must(newNode(nodeConfig{
		Self: peers[0], Peers: peers, Pending: 8, Store: open(t, t.TempDir()), Clock: clock.Real{}, Log: zap.NewNop(),
		Seed: 1, Compact: snapshotAfter, Send: func(uint64, string, *pb.Message) {},
	}))
	check.NoError(t, errors.Join(n.startRaft(true), n.settle()))
	return n
}

// answers collects the errors with which callers are let go.
type answers []error

func (a *answers) done(_ Result, err error) { *a = append(*a, err) }

func (a *answers) are(t *testing.T, what string, want ...error) {
	t.Helper()
	check.Equal(t, what, fmt.Sprint(*a), fmt.Sprint(want))
	*a = nil
}

func TestCallersWaitFiveSecondsForTheQuorum(t *testing.T) {
	n := founder(t, 1)
	var got answers
	n.start(&Join{ID: 1}, waiter{done: got.done})
	n.queueRead(waiter{done: got.done})
	n.askReadIndex()
	for range 99 { // Without settle, nothing is committed.
		n.tick()
	}
	got.are(t, "after 99 ticks")
	n.tick()
	got.are(t, "after 100 ticks", errTimeout, errTimeout)
}

func TestReadWaitsUntilItsIndexIsApplied(t *testing.T) {
	n := founder(t, 3)
	var got answers
	n.queueRead(waiter{done: got.done})
	got.are(t, "a follower", errNotLeader)
	n.settled = []read{{n.applied, []waiter{{done: got.done}}}, {n.applied + 1, []waiter{{done: got.done}}}}
	n.finishReads()
	got.are(t, "applied", nil)
	n.failAll(errNotLeader)
	got.are(t, "not applied", errNotLeader)
}

func TestFullInboxRefusesCallers(t *testing.T) {
	n := founder(t, 1)
	for range maxInbox {
		check.Equal(t, "posted", n.post(func() {}), true)
	}
	var got answers
	n.propose(&Join{}, got.done)
	n.proposeAll([]proposal{{&Join{}, waiter{done: got.done}}})
	n.read(func(err error) { got.done(Result{}, err) })
	got.are(t, "callers", errBusy, errBusy, errBusy)
}

func TestNodeStopsAtWhatItCannotSaveOrRead(t *testing.T) {
	n := founder(t, 1)
	unreadable := append(encodeCommand(ticket{}, &Join{})[:entryHead], '{')
	member := &pb.ConfChange{Type: pb.ConfChangeAddLearnerNode.Enum(), NodeId: new(uint64(9)), Context: []byte("{")}
	mentions(t, n.state.changeMember(member, n.conf), "change of the quorum")
	mentions(t, n.apply(&pb.Entry{Type: pb.EntryConfChange.Enum(), Data: []byte{0xff}}), "index 0")
	mentions(t, n.restore(&pb.Snapshot{Data: append([]byte{1}, tablefile.Seal(nil)...)}), "snapshot")
	empty := NewState()
	empty.groups["a"] = &Group{}
	mentions(t, n.restore(&pb.Snapshot{Data: empty.Snapshot()}), "without replicas")

	n = founder(t, 1)
	check.NoError(t, n.rn.Propose(unreadable))
	mentions(t, n.settle(), "a newer version must have written it")

	n = founder(t, 1)
	var got answers
	n.start(&Join{ID: 1}, waiter{done: got.done})
	check.NoError(t, n.Store.close())
	for _, err := range []error{
		n.settle(), n.Store.setOwner(7, n.id), n.Store.compact(n.applied, n.conf, nil), n.restartAlone(NewState()),
	} {
		mentions(t, err, "controller storage")
	}
	got.are(t, "callers")
	check.Equal(t, "quorum", n.Store.cluster.Load(), 0)
}

func TestFileOfGarbagePagesIsDamaged(t *testing.T) {
	dir := t.TempDir()
	check.NoError(t, open(t, dir).close())
	path := filepath.Join(dir, storageFile)
	file, metas := check.Must(os.ReadFile(path)), 2*os.Getpagesize()
	write(t, path, append(file[:metas], bytes.Repeat([]byte{0}, len(file)-metas)...))
	_, err := openStorage(dir)
	check.Equal(t, fmt.Sprint(err), errors.Is(err, ErrDamaged), true)
}

func TestRevivalThatMayLoseMessagesNeedsConsent(t *testing.T) {
	s := &Server{node: founder(t, 3), clock: clock.Real{}, table: NewLiveness(clock.Real{}.Now())}
	s.cfg.Store(conf.Default[conf.Controller]())
	s.store, s.node.state = s.node.Store, twoZones(t)
	_, err := s.revive(reviveRequest{Zone: "B"})
	mentions(t, err, "needs --acceptLoss: replica 2 of broker-a sends no heartbeats")
	check.Equal(t, "master", s.groupOf(testGroup).Master, 1)
	term := s.node.rn.BasicStatus().GetTerm()
	check.Must(s.revive(reviveRequest{Zone: "B", AcceptLoss: true}))
	check.NoError(t, s.node.settle())
	status := s.node.rn.BasicStatus()
	check.Equal(t, "leads in a far term", status.RaftState == raft.StateLeader && status.GetTerm() > term+1<<20, true)
	_, err = s.revive(reviveRequest{Zone: "B", AcceptLoss: true})
	check.Equal(t, "again", err, errQuorumAlive)
}

func TestMixedAddressesAndOtherMembersAreLogged(t *testing.T) {
	n := founder(t, 2)
	core, logs := observer.New(zap.WarnLevel)
	n.Log = zap.New(core)
	for _, c := range []struct {
		peers []Member
		want  string
	}{
		{[]Member{{"n0", "127.0.0.1:1"}, {"n1", "127.0.0.1:2"}}, ""}, {[]Member{{"n0", "a"}, {"n1", "b"}}, ""},
		{[]Member{{"n0", "127.0.0.1:1"}, {"n1", "b"}}, "loopback"}, {[]Member{{"n0", "a"}}, "other members"},
		{[]Member{{"n2", "a"}, {"n1", "b"}}, "other members"},
	} {
		n.Peers = c.peers
		n.checkMembers()
		mentions(t, logs.All(), c.want)
		check.Equal(t, fmt.Sprint(c.peers), len(logs.TakeAll()), min(1, len(c.want)))
	}
}

func TestMessagesThatCannotBeQueuedAreLost(t *testing.T) {
	n := founder(t, 3)
	l := &line{queue: make(chan parcel, 1)}
	carrier := &transport{node: n, lines: map[uint64]*line{2: l}}
	for i, c := range []struct {
		addr    string
		kind    pb.MessageType
		reports int // To raft.
	}{{"", pb.MsgApp, 1}, {"a", pb.MsgSnap, 1}, {"a", pb.MsgApp, 2}, {"a", pb.MsgSnap, 4}} {
		carrier.send(2, c.addr, &pb.Message{Type: c.kind.Enum()})
		check.Equal(t, fmt.Sprint("reports after message ", i), len(n.inbox), c.reports)
	}
	snapshot, message, report := <-l.queue, parcel{what: whatRaft}, parcel{what: whatReport}
	check.Equal(t, "joined", fmt.Sprint(message.joins(&message), message.joins(&snapshot), snapshot.joins(&message),
		message.joins(&report), report.joins(&message)), "true false false false false")
}

func TestSightingsOfUnregisteredBrokersAreDropped(t *testing.T) {
	s, from := three(t), raftID("n1")
	s.quorum.Members[from] = Member{ID: "n1"}
	sent := Report{From: "n1", Alive: []Sighting{{Broker: Broker{"other", 1}}, {Broker: broker(9)},
		{Broker: broker(2)}}}
	got := check.Must(s.report(envelope{From: from, Content: sent.encodeCompact()}))
	check.Equal(t, "sightings", fmt.Sprint(got.Alive), fmt.Sprint(sent.Alive[2:]))
}

func TestReadsOfManyGroupsShareARound(t *testing.T) {
	for groups, rounds := range map[int]int{99: 2, 100: 1} {
		n := founder(t, 1)
		for i := range groups {
			n.state.groups[fmt.Sprint(i)] = &Group{}
		}
		for range 2 {
			n.queueRead(waiter{})
			n.askReadIndex()
		}
		check.Equal(t, fmt.Sprint("rounds for ", groups), len(n.reads), rounds)
	}
}

func TestLogIsCutAtItsLimits(t *testing.T) {
	for _, c := range []struct {
		entries int
		bytes   int64
		cut     bool
	}{{9999, 64<<20 - 1, false}, {10_000, 0, true}, {1, 64 << 20, true}} {
		n := founder(t, 1)
		n.fresh, n.Store.bytes = c.entries, c.bytes
		check.NoError(t, n.maybeCompact())
		check.Equal(t, fmt.Sprint(c), n.fresh == 0 && n.Store.bytes == 0, c.cut)
	}
}

func TestPeersAreBoundedAndForgotten(t *testing.T) {
	n := founder(t, 3)
	hear := func(id uint64, kind pb.MessageType) {
		n.stepFrom(n.Store.cluster.Load(), id, peerInfo{}, []*pb.Message{{Type: kind.Enum(), From: &id}})
		(<-n.inbox)()
	}
	member := raftID("n1")
	for _, kind := range []pb.MessageType{pb.MsgPreVoteResp, pb.MsgHeartbeatResp} {
		hear(member, kind)
		check.Equal(t, fmt.Sprint("a voter after ", kind), n.standing(member) == Voter, kind == pb.MsgHeartbeatResp)
	}
	for id := range uint64(40) {
		hear(id+1, pb.MsgHeartbeatResp)
	}
	check.Equal(t, "peers and participants", fmt.Sprint(len(n.active), len(n.participants)), "30 1")
	n.now += electionTicks - 1
	hear(member, pb.MsgHeartbeatResp)
	n.expirePeers()
	check.Equal(t, "peers before the timeout", len(n.active), 30)
	n.now++
	n.expirePeers()
	check.Equal(t, "peers after it", len(n.active), 1)
}

func TestWaitingParcelsShareEnvelopes(t *testing.T) {
	arrived := make(chan string, 9)
	addr := serveRoutes(t, remoting.Route{Code: quorumCode, Serve: func(r *remoting.Request) error {
		e, err := parseEnvelope(r.Body)
		arrived <- fmt.Sprintf("%d %q", e.What, e.Content)
		return err
	}})
	n, client := founder(t, 3), remoting.NewClient(nil, nil)
	defer client.Close()
	l := &line{addr: addr, queue: make(chan parcel, 9)}
	for _, p := range []parcel{
		{whatRaft, []byte("a"), false}, {whatRaft, []byte("b"), false}, {whatRaft, []byte("c"), true},
		{whatReport, []byte("d"), false},
	} {
		l.queue <- p
	}
	check.Must(client.Conn(t.Context(), addr)) // The line allows only a second for this.
	carrier, run := &transport{node: n, store: n.Store, client: client}, lifecycle.New(t.Context())
	run.Go("line", func(ctx context.Context) error { return carrier.run(ctx, l) })
	check.Eventually(t, "three envelopes arrive", func() bool { return len(arrived) >= 3 })
	check.NoError(t, run.Stop())
	for _, want := range []string{`2 "\x00\x00\x00\x01a\x00\x00\x00\x01b"`, `2 "\x00\x00\x00\x01c"`, `3 "d"`} {
		check.Equal(t, "envelope", <-arrived, want)
	}
	check.Equal(t, "reports of snapshots", len(n.inbox), 1)
}

package member

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

var errDisk = errors.New("injected")

// scripted is broker 2 at format level 3, whose steps the test takes, with a controller that answers
// as it is told. Its log ends at offset 100.
type scripted struct {
	*Member
	t       *testing.T
	addr    string // Of the controller.
	disk    *vfs.Mem
	time    *clock.Manual
	logs    *observer.ObservedLogs
	broker  *peer
	reports election.Report
	calls   map[string]int // Of the callbacks.

	lock    sync.Mutex
	answers map[code.Request][]script // The last one is repeated.
	heard   map[code.Request][]fields
}

func newScripted(t *testing.T) *scripted {
	s := &scripted{t: t, time: clock.NewManual(time.Unix(1_000_000, 0)), calls: map[string]int{},
		broker:  &peer{vitals: Vitals{MaxOffset: 100, Healthy: true}},
		answers: map[code.Request][]script{}, heard: map[code.Request][]fields{}}
	var routes []remoting.Route
	for _, rc := range []code.Request{
		code.ControllerRegisterBroker, code.BrokerHeartbeat, code.ControllerGetReplicaInfo, code.ControllerElectMaster,
		code.ControllerAlterSyncStateSet, code.ControllerGetSyncStateData, code.ControllerGetMetadataInfo,
		code.ControllerGetNextBrokerID, code.ControllerApplyBrokerID, code.GetBrokerEpochCache,
	} {
		routes = append(routes, remoting.Route{Code: rc, Serve: s.serve})
	}
	server := check.Must(remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"},
		remoting.NewRouter(zap.NewNop(), routes), zap.NewNop()))
	served, client := lifecycle.New(context.Background()), remoting.NewClient(nil, nil)
	served.Go("controller", server.Run)
	core, logs := observer.New(zap.InfoLevel)
	s.addr, s.disk, s.logs = server.Addr().String(), vfs.NewMem(s.time), logs
	check.NoError(t, s.disk.MkdirAll("/store"))
	s.Member = New(Config{
		Cluster: "C", Name: "broker-a", Addr: "self:2", IdentityFile: path,
		Controllers: func() []string { return []string{s.addr} }, Random: func() float64 { return 0 },
		MinInSync: func() int32 { return 2 }, Priority: func() int32 { return 1 },
		Torn: s.broker.torn.Load, Mended: func() { s.calls["mended"]++ },
		RaiseLevel: func(format.Level) error { return nil },
		Election: Election{
			File: storePath, Report: func() election.Report { return s.reports }, Copies: func() int32 { return 2 },
			Listed: func(context.Context) []string { s.calls["listed"]++; return []string{"other:1"} },
			Disown: func() error { s.calls["disown"]++; return nil },
		},
	}, client, s.broker, s.disk, s.time, zap.New(core))
	s.id.Store(2)
	s.quorum.timeout = check.Timeout
	s.quorum.addrs()
	s.quorum.lead(s.addr)
	_, _, err := s.loadIdentity()
	check.NoError(t, err)
	t.Cleanup(func() {
		_ = s.work.Stop() // A test that expects an error asks for it.
		client.Close()
		check.NoError(t, served.Stop())
	})
	return s
}

func (s *scripted) serve(r *remoting.Request) error {
	s.lock.Lock()
	defer s.lock.Unlock()
	rc, request, answer := code.Request(r.Code), fields{}, script{}
	r.EachExt(func(key, val []byte) bool { request[string(key)] = string(val); return true })
	s.heard[rc] = append(s.heard[rc], request)
	if left := s.answers[rc]; len(left) > 0 {
		answer, s.answers[rc] = left[0], left[min(1, len(left)-1):]
	}
	r.Reply(answer.code, "as told", answer.h, remoting.Bytes([]byte(answer.body)))
	return nil
}

func (s *scripted) answer(rc code.Request, answers ...script) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.answers[rc] = answers
}

func (s *scripted) requests(rc code.Request) []fields {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.heard[rc]
}

// sent compares some fields of the last request, given as key=value. An absent field is empty.
func (s *scripted) sent(rc code.Request, want string) {
	s.t.Helper()
	all := s.requests(rc)
	for pair := range strings.FieldsSeq(want) {
		key, value, _ := strings.Cut(pair, "=")
		check.Equal(s.t, key, all[len(all)-1][key], value)
	}
}

// fail makes an operation on a file fail from now on.
func (s *scripted) fail(failing vfs.Op, file string) {
	s.disk.Inject(func(op vfs.Op, name string, _, _ int64) error {
		if op == failing && name == file {
			return errDisk
		}
		return nil
	})
}

// roleAnswer is the answer to CONTROLLER_GET_REPLICA_INFO for a set of brokers 1 and 2.
func roleAnswer(g election.Membership) script {
	h := fields{"masterEpoch": fmt.Sprint(g.Epoch), "masterBrokerId": fmt.Sprint(g.Master), "masterAddress": "master:1"}
	if !g.Rule.IsZero() {
		h[election.FieldMembership] = election.Encode(g)
	}
	return script{h: h, body: fmt.Sprintf(`{"syncStateSet":[1,2],"syncStateSetEpoch":%d}`, g.SetEpoch)}
}

// told has the member ask for its role, and get this answer.
func (s *scripted) told(g election.Membership) answer {
	s.answer(code.ControllerGetReplicaInfo, roleAnswer(g))
	return s.take(s.t.Context(), ask)
}

var twoCopies = election.Rule{MinInSync: 2, Copies: 2}

func record(group uint64, epoch, setEpoch int32, master int64) election.Membership {
	return election.Membership{Group: group, Epoch: epoch, SetEpoch: setEpoch, Master: master, Rule: twoCopies}
}

// signalled reports whether a signal is pending, and takes it.
func signalled(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

package member

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

var level3 = script{h: fields{fieldLevel: "3", election.FieldGroupLevel: "3"}}

func (s *scripted) registers(with script) answer {
	s.answer(code.ControllerRegisterBroker, with)
	return s.take(s.t.Context(), register)
}

func TestRegistrationSaysWhatTheBrokerIs(t *testing.T) {
	s := newScripted(t)
	s.cfg.MinInSync = func() int32 { return 0 }
	s.registers(level3)
	s.sent(code.ControllerRegisterBroker, fmt.Sprint("formatLevel=8 attempt=1 copies=2 groupId=0 maxOffset=100 ",
		"minInSyncReplicas= learner= torn= zone= minInSyncZones= storeId=", s.store.get().Store))
	check.Equal(t, "the store's replica", s.store.get().Replica, 2)
	check.Equal(t, "starts", s.Life()>>32, 1)

	s.cfg.Learner, s.cfg.MinInSync = true, func() int32 { return 1 }
	s.cfg.Placement = func() Placement { return Placement{Zone: "east", MinZones: 2, PartialAck: true} }
	s.registers(script{code: code.SystemBusy})
	s.sent(code.ControllerRegisterBroker,
		"attempt=2 minInSyncReplicas=1 learner=true zone=east minInSyncZones=2 partialAck=true")
	check.Equal(t, "zones promised without an answer", s.MinZones(), 2)
	s.cfg.Placement = func() Placement { return Placement{Zone: "east", MinZones: 1} }
	s.toldEpoch.Store(1) // The replica has another role than the member.
	s.registers(level3)
	s.sent(code.ControllerRegisterBroker, "minInSyncZones=1 partialAck=")
	check.Equal(t, "the stricter rule stays", s.promisesMore() && s.MinZones() == 2, true)
	s.toldEpoch.Store(0)
	s.registers(level3)
	check.Equal(t, "the weaker rule applies", !s.promisesMore() && s.MinZones() == 1, true)
}

func TestRegistrationWaitsForTheDisk(t *testing.T) {
	for _, c := range []struct {
		op   vfs.Op
		file string
	}{{vfs.OpReadFile, path + "-starts"}, {vfs.OpRename, path + "-starts"}, {vfs.OpRename, storePath}} {
		s := newScripted(t)
		s.fail(c.op, c.file)
		check.Equal(t, fmt.Sprint(c), errors.Is(s.registers(level3).err, errDisk), true)
		check.Equal(t, "requests", len(s.requests(code.ControllerRegisterBroker)), 0)
		s.disk.Inject(nil)
		check.NoError(t, s.registers(level3).err)
		check.Equal(t, "the store's id is saved", strings.Contains(string(check.Must(s.disk.ReadFile(storePath))),
			fmt.Sprint(s.store.get().Store)), true)
		s.fail(vfs.OpRename, storePath)
		check.NoError(t, s.registers(level3).err) // A later one does not wait.
		check.Equal(t, "a change is written", errors.Is(s.store.save(), errDisk), true)
		s.disk.Inject(nil)
		check.NoError(t, s.store.save())
		s.fail(vfs.OpRename, storePath)
		check.NoError(t, s.store.save())
	}
}

func TestTornLogBeginsANewLifeUnderApachesControllers(t *testing.T) {
	for want, reply := range map[string]script{"2 1": {}, "1 0": level3} {
		s := newScripted(t)
		s.registers(reply)
		s.broker.torn.Store(true)
		s.registers(reply)
		s.sent(code.ControllerRegisterBroker, "torn=true")
		check.Equal(t, "starts, mends", fmt.Sprint(s.Life()>>32, s.calls["mended"]), want)
	}
}

func TestRefusedRegistration(t *testing.T) {
	refusal := func(key string, value int64) script {
		return script{code: code.ControllerBrokerIDInvalid, h: fields{key: fmt.Sprint(value)}}
	}
	for known, starts := range map[int64]int64{1<<32 - 1: 1, 1 << 32: 2, 7 << 32: 8} {
		s := newScripted(t)
		s.resumable.Master = 1
		s.registers(refusal("incarnation", known))
		check.Equal(t, "resumes its role", s.resumable.Master, 0)
		check.Equal(t, "disowned", s.calls["disown"] == 1, starts > 1)
		s.registers(level3)
		check.Equal(t, "torn", s.requests(code.ControllerRegisterBroker)[1]["torn"] == "true", starts > 1)
		s.registers(level3)
		check.Equal(t, "starts", s.Life()>>32, starts)
	}
	s := newScripted(t)
	s.registers(level3)
	check.Equal(t, "another store", s.registers(refusal(election.FieldOtherStore, 1)).otherStore, true)
	check.Equal(t, "keeps its id", s.registered.Load() || s.store.get().Replica != 0, false)
}

func TestIdIsUsedOnlyOnceItIsOnDisk(t *testing.T) {
	for _, c := range []struct {
		op   vfs.Op
		file string
	}{
		{vfs.OpMkdirAll, "/store"}, {vfs.OpRename, path + "-temp"}, {vfs.OpRename, path},
		{vfs.OpRemove, path + "-temp"},
	} {
		s := newScripted(t)
		s.told(record(9, 5, 3, 2))
		s.answer(code.ControllerGetNextBrokerID, script{h: fields{"nextBrokerId": "4"}})
		join := func() error {
			if err := s.askID(t.Context()).err; err != nil {
				return err
			}
			return s.applyID(t.Context()).err
		}
		s.fail(c.op, c.file)
		check.Equal(t, fmt.Sprint(c), errors.Is(join(), errDisk) && s.ID() == 2, true)
		s.disk.Inject(nil)
		check.NoError(t, join())
		check.Equal(t, "id and master", fmt.Sprint(s.ID(), s.known().Master), "4 0")
	}
}

func TestJoinIsToldBeforeTheIDIsOnDisk(t *testing.T) {
	s := newScripted(t)
	s.answer(code.ControllerGetNextBrokerID, script{h: fields{"nextBrokerId": "4"}})
	var told []int64
	s.cfg.Joins = func(id int64) {
		_, err := s.disk.ReadFile(path)
		check.Equal(t, "a crash would find the id", err == nil, false)
		told = append(told, id)
	}
	check.NoError(t, s.askID(t.Context()).err)
	check.NoError(t, s.applyID(t.Context()).err)
	check.Equal(t, "told", fmt.Sprint(told), "[4]")
}

func TestUnreadableIdentityEndsTheRun(t *testing.T) {
	for _, file := range []string{path, path + "-temp", storePath} {
		s := newScripted(t)
		s.fail(vfs.OpReadFile, file)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		check.Equal(t, file, errors.Is(s.Run(ctx), errDisk), true)
	}
}

func TestAnswersToAHeartbeat(t *testing.T) {
	s := newScripted(t)
	beat := func(reply script) {
		s.answer(code.BrokerHeartbeat, reply)
		s.beatOnce(t.Context(), s.addr)
	}
	beat(script{h: fields{fieldControllerID: "n0"}})
	s.sent(code.BrokerHeartbeat, "healthy=")
	check.Equal(t, "controller", s.quorum.ids[s.addr], "n0")
	check.Equal(t, "asks", signalled(s.wake) || s.unknown.Load(), false)
	s.promotionBlocked.Store(true)
	beat(script{code: code.ControllerBrokerNeedToBeRegistered})
	s.sent(code.BrokerHeartbeat, "healthy=false")
	check.Equal(t, "registers", signalled(s.wake) && s.unknown.Swap(false), true)
	s.quorum.lead("")
	s.promotionBlocked.Store(false)
	s.broker.vitals.Healthy = false
	beat(script{code: code.ControllerBrokerNeedToBeRegistered})
	s.sent(code.BrokerHeartbeat, "healthy=false")
	check.Equal(t, "believes a follower", s.unknown.Load(), false)
	beat(script{h: fields{"fenced": "true"}})
	fenced := func() {
		t.Helper()
		check.Eventually(t, "the member stops", func() bool { return s.work.Context().Err() != nil })
		check.Equal(t, "fenced", errors.Is(s.work.Stop(), errFenced), true)
	}
	fenced()

	s = newScripted(t)
	s.registers(script{code: code.NoPermission, h: fields{"fenced": "true"}})
	fenced()
}

// Broker 2 asks for the set {1, 2} under twoCopies in epoch 5.
func TestAnswersToAProposal(t *testing.T) {
	outdated, failed := script{code: code.ControllerFencedSyncStateSetEpoch},
		script{code: code.ControllerAlterSyncStateSetFailed}
	otherRule := record(9, 5, 4, 2)
	otherRule.Rule.Copies = 0
	for name, c := range map[string]struct {
		answer, role script
		want         error
	}{
		"committed":         {answer: script{body: `{"syncStateSet":[1,2],"syncStateSetEpoch":4}`}},
		"an impossible set": {answer: script{body: `{"syncStateSet":[2,2],"syncStateSetEpoch":4}`}, want: ErrUnknown},
		"an unknown code":   {answer: script{code: code.SystemBusy}, want: ErrUnknown},
		"committed before":  {answer: outdated, role: roleAnswer(record(9, 5, 4, 2))},
		"another rule":      {answer: outdated, role: roleAnswer(otherRule), want: ErrFencedSetEpoch},
		"another epoch":     {answer: outdated, role: roleAnswer(record(9, 6, 4, 2)), want: ErrFencedEpoch},
		"another master":    {answer: failed, role: roleAnswer(record(9, 5, 4, 1)), want: ErrFencedEpoch},
		"no role":           {answer: outdated, role: script{code: code.SystemBusy}, want: ErrUnknown},
		"a dead replica":    {answer: script{code: code.ControllerBrokerNotAlive}, want: ErrNotAlive},
	} {
		s := newScripted(t)
		s.answer(code.ControllerAlterSyncStateSet, c.answer)
		s.answer(code.ControllerGetReplicaInfo, c.role)
		ctx, cancel := context.WithCancel(t.Context())
		s.cfg.Random = func() float64 { cancel(); return 0 } // There is no second attempt.
		role, err := s.Reconfigure(ctx, Role{Epoch: 5, SetEpoch: 3, SyncStateSet: []int64{2, 1}, Rule: twoCopies}, nil)
		cancel()
		if !errors.Is(err, c.want) || (err == nil) != (role.SetEpoch == 4 && role.Rule == twoCopies) {
			t.Errorf("%s: %+v, %v", name, role, err)
		}
		s.sent(code.ControllerAlterSyncStateSet, "incarnations= rule="+election.Encode(twoCopies))
	}
}

func TestRefusalAfterALostAnswerProvesNothing(t *testing.T) {
	for _, lost := range []bool{false, true} {
		s := newScripted(t)
		first := script{code: code.ControllerNotLeader, h: fields{fieldLeader: s.addr}}
		if lost {
			first = script{code: code.SystemBusy}
		}
		s.answer(code.ControllerAlterSyncStateSet, first, script{code: code.ControllerBrokerNotAlive})
		if lost {
			go func() { s.time.BlockUntil(1); s.time.Advance(retryPause) }()
		}
		_, err := s.Reconfigure(t.Context(), Role{Epoch: 5, SetEpoch: 3, SyncStateSet: []int64{1, 2}},
			map[int64]int64{1: 7})
		check.Equal(t, fmt.Sprint(err), errors.Is(err, ErrUnknown) && !errors.Is(err, ErrNotAlive), true)
		check.Equal(t, "requests", len(s.requests(code.ControllerAlterSyncStateSet)), 2)
		s.sent(code.ControllerAlterSyncStateSet, `rule= incarnations={"1":7}`)
		check.Equal(t, "leaders found", s.logs.FilterMessageSnippet("leader found").Len(), 1)
	}
}

type leaver struct{ Replica }

func (leaver) Alternatives() []int64 { return []int64{2, 3} }

func TestPeersAndDesignation(t *testing.T) {
	s := newScripted(t)
	s.answer(code.ControllerGetSyncStateData, script{body: `{"replicasInfoTable":{"broker-a":{
		"notInSyncReplicas":[{"brokerId":1,"brokerAddress":"out"},{"brokerId":4,"brokerAddress":"` + s.cfg.Addr + `"}],
		"inSyncReplicas":[{"brokerId":2,"brokerAddress":"self"},{"brokerId":3,"brokerAddress":"in"}]}}}`},
		script{code: code.NoPermission, body: "{}"}, script{body: "{"})
	check.Equal(t, "peers", fmt.Sprint(check.Must(s.Peers(t.Context()))), "[in out]")
	for range 2 {
		_, err := s.Peers(t.Context())
		check.Equal(t, "fails", err != nil, true)
	}
	s.answer(code.ControllerElectMaster, script{}, script{code: code.ControllerElectMasterFailed})
	s.replica = leaver{s.replica}
	check.NoError(t, s.Designate(t.Context(), 3))
	s.sent(code.ControllerElectMaster, "brokerId=3 designateElect=true alternatives=[2,3]")
	check.Equal(t, "asks for the result", signalled(s.wake), true)
	check.Equal(t, "refusal", codeOf(s.Designate(t.Context(), 3)), code.ControllerElectMasterFailed)
}

func TestLayoutComesOnlyWithAUsableRole(t *testing.T) {
	s := newScripted(t)
	layout := func(epoch int32, zones string) string {
		reply := roleAnswer(record(9, epoch, 3, 1))
		reply.h["zones"], reply.h["preferred"], reply.h["revived"] = zones, fmt.Sprint(epoch), "true"
		s.answer(code.ControllerGetReplicaInfo, reply)
		s.askRole(t.Context())
		return fmt.Sprint(s.Layout())
	}
	check.Equal(t, "at first", fmt.Sprint(s.Layout()), "{map[] 0 false 0}")
	check.Equal(t, "answered", layout(5, `{"1":"east"}`), "{map[1:east] 5 true 3}")
	check.Equal(t, "of an earlier epoch", layout(4, `{"1":"west"}`), "{map[1:east] 5 true 3}")
	check.Equal(t, "damaged", layout(6, `{"1":"east","2":7}`), "{map[] 6 true 3}")
}

func TestStoreRecordsTheLevelOfItsGroup(t *testing.T) {
	s := newScripted(t)
	var raised format.Level
	s.cfg.RaiseLevel = func(level format.Level) error { raised = level; return nil }
	tell := func(group, quorum string) string {
		reply := roleAnswer(record(9, 5, 3, 1))
		reply.h[fieldLevel], reply.h[fieldQuorumLevel] = group, quorum
		s.answer(code.ControllerGetReplicaInfo, reply)
		check.NoError(t, errors.Join(s.askRole(t.Context()).err, s.saveLevel()))
		return fmt.Sprint(raised, " ", s.ElectsByReports(), " ", s.ElectsByHeartbeats())
	}
	check.Equal(t, "under Apache's controllers", tell("", ""), "1 false the controller at "+s.addr)
	check.Equal(t, "under Castor's", tell("8", "8"), "8 true ")
	check.Equal(t, "after an outdated answer", tell("7", "8"), "8 true ")
}

func TestBrokerStopsUnderOldControllers(t *testing.T) {
	for quorum, refused := range map[string]bool{"": true, "6": true, "7": false} {
		s := newScripted(t)
		reply := roleAnswer(record(9, 5, 3, 1))
		reply.h[fieldReplicas], reply.h[fieldQuorumLevel] = "3", quorum
		s.answer(code.ControllerGetReplicaInfo, reply)
		s.askRole(t.Context())
		check.Equal(t, "it has no role at level "+quorum, s.known().Epoch == 0, refused)
		if refused {
			<-s.work.Context().Done()
		}
		check.Equal(t, "it stops at level "+quorum, errors.Is(s.work.Stop(), format.ErrOldPeer), refused)
	}
}

func TestSavedRoleOfLevel3(t *testing.T) {
	for name, c := range map[string]struct {
		rule    election.Rule
		learner bool
		want    string // The epochs of the master and the set.
	}{
		"no rule": {want: "5 3"}, "a learner": {learner: true, want: "0 0"},
		"the whole set": {rule: election.Rule{MinInSync: 2}, want: "5 0"},
		"some copies":   {rule: twoCopies, want: "0 0"},
	} {
		s := newScripted(t)
		s.cfg.Learner = c.learner
		s.offer(Role{Epoch: 5, SetEpoch: 3, Master: 1, MasterAddr: s.addr, SyncStateSet: []int64{1, 2}, Rule: c.rule})
		s.fail(vfs.OpRename, s.roleFile.path)
		check.Equal(t, "fails", errors.Is(s.saveRole(), errDisk), true)
		s.disk.Inject(nil)
		check.NoError(t, s.saveRole())
		s.role, s.resumable = Role{}, s.loadRole()
		s.broker.vitals.Epoch = 5
		const master = `{"brokerId":0,"epochList":[{"epoch":5}]}`
		s.answer(code.GetBrokerEpochCache, script{code: code.SystemBusy, body: master}, script{body: master})
		s.reattach(t.Context())
		check.Equal(t, "epoch after a refusal", s.known().Epoch, 0)
		s.reattach(t.Context())
		check.Equal(t, name, fmt.Sprint(s.known().Epoch, s.known().SetEpoch), c.want)
	}
}

func TestOnlyTheFirstFailureIsLogged(t *testing.T) {
	s := newScripted(t)
	refused := answer{code: code.ControllerBrokerIDInvalid}
	for i, c := range []struct {
		was  step
		a    answer
		p    pause
		want string
	}{
		{elect, answer{code: code.ControllerMasterStillExist}, period, ""}, {register, refused, none, ""},
		{register, refused, period, "warn"}, {register, answer{}, period, ""}, {ask, answer{}, none, ""},
		{register, refused, period, ""}, {ask, answer{}, period, ""}, {reclaimID, refused, period, "error"},
		{reclaimID, answer{}, none, "warn"}, {ask, answer{}, period, ""},
		{reclaimID, answer{err: errDisk}, retry, "warn"},
	} {
		s.report(t.Context(), c.was, c.a, c.p)
		got := ""
		for _, entry := range s.logs.TakeAll() {
			got += entry.Level.String()
		}
		check.Equal(t, fmt.Sprint("step ", i), got, c.want)
	}
}

func TestPeriods(t *testing.T) {
	const ms = time.Millisecond
	for given, want := range map[time.Duration]string{0: "200ms 1s", 7 * ms: "7ms 7ms", 1001 * ms: "1.001s 1s"} {
		cfg := Config{HeartbeatPeriod: given, AskPeriod: given, Random: func() float64 { return 0.5 }}
		m := New(cfg, nil, nil, nil, nil, zap.NewNop())
		check.Equal(t, "periods", fmt.Sprint(m.cfg.HeartbeatPeriod, m.cfg.AskPeriod), want)
		check.Equal(t, "jitter", m.jitter(retryPause), 75*ms)
	}
}

func TestChangedPlacementIsRegistered(t *testing.T) {
	s := newScripted(t)
	zone := make(chan string, 1)
	placed := Placement{Zone: "east"}
	s.cfg.Placement = func() Placement {
		select {
		case placed.Zone = <-zone:
		default:
		}
		return placed
	}
	s.answer(code.ControllerRegisterBroker, level3)
	s.answer(code.ControllerGetReplicaInfo, roleAnswer(record(9, 5, 3, 1)))
	s.toldEpoch.Store(5)
	s.machine.step = register
	s.work.Go("steps", s.run)
	asked := func(times, registrations int) {
		t.Helper()
		check.Eventually(t, "it asks", func() bool { return len(s.requests(code.ControllerGetReplicaInfo)) >= times })
		s.time.BlockUntil(1)
		check.Equal(t, "registrations", len(s.requests(code.ControllerRegisterBroker)), registrations)
	}
	asked(1, 1)
	s.Look()
	asked(2, 1)
	zone <- "west"
	s.Look()
	asked(3, 2)
	s.sent(code.ControllerRegisterBroker, "zone=west")
}

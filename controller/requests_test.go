package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// serveGroup starts a controller with a state. Its brokers have addresses that are no hosts, and it
// does not notify them.
func serveGroup(t *testing.T, state *State, change func(*Group)) *fixture {
	t.Parallel()
	g := state.Group(testGroup)
	for id, r := range g.Replicas {
		r.Addr = fmt.Sprint("broker", id)
		g.Replicas[id] = r
	}
	if change != nil {
		change(g)
	}
	return alone(t, state, withoutNotices)
}

// send sends a request about the group, with further fields given as key=value.
func (f *fixture) send(rc code.Request, pairs string, data string) *remoting.Reply {
	f.t.Helper()
	h := fields{"clusterName": testCluster, "brokerName": testGroup, "invokeTime": "1", "designateElect": "false"}
	if rc == code.BrokerHeartbeat {
		h["brokerAddr"], h["heartbeatTimeoutMills"] = "broker", "3600000"
	}
	for pair := range strings.FieldsSeq(pairs) {
		key, value, _ := strings.Cut(pair, "=")
		h[key] = value
	}
	return f.call(rc, h, []byte(data))
}

// expect sends a request and compares the code of its answer.
func (f *fixture) expect(want code.Response, rc code.Request, pairs string) map[string]string {
	f.t.Helper()
	r := f.send(rc, pairs, "")
	f.wantCode(pairs, r, want)
	answer := extFields(&r.Command)
	answer["remark"] = string(r.Remark)
	return answer
}

func (f *fixture) reports(want code.Response, id int64, r election.Report) {
	f.t.Helper()
	r.Incarnation = 1 << 32
	f.expect(want, code.ControllerElectMaster, fmt.Sprint("brokerId=", id, " report=", election.Encode(r)))
}

const registration = "brokerId=2 brokerAddress=broker2 formatLevel=8 storeId=102 incarnation=4294967296 "

func TestFieldsOfRequestsHaveLimits(t *testing.T) {
	f := serveGroup(t, newSealing(t, 0).state, nil)
	long := strings.Repeat("x", 256)
	for pair := range strings.FieldsSeq(`formatLevel=x attempt=-1 minInSyncReplicas=0 minInSyncReplicas=257 storeId=0
		groupId=-1 copies=-1 copies=257 epoch=-2 epoch=2147483647 maxOffset=-2 incarnation=0 zone= zone=` + long) {
		f.expect(code.InvalidParameter, code.ControllerRegisterBroker, registration+pair)
	}
	f.expect(code.InvalidParameter, code.ControllerRegisterBroker, registration+"zone=a minInSyncZones=256")
	f.expect(code.Success, code.ControllerRegisterBroker,
		registration+"attempt=0 groupId=0 copies=0 epoch=-1 maxOffset=-1")
	answer := f.expect(code.Success, code.ControllerRegisterBroker,
		registration+"attempt=7 minInSyncReplicas=256 copies=256 groupId=9 "+
			"zone=East minInSyncZones=255 partialAck=true")
	check.Equal(t, "levels", answer[fieldLevel]+answer[election.FieldGroupLevel], "83")
	r := f.groupOf(testGroup).Replicas[2]
	check.Equal(t, "recorded", fmt.Sprint(r.Attempt, r.MinInSync, r.Copies, r.Group, r.Placement),
		"7 256 256 9 {east 255 true}")
	late := f.expect(code.ControllerBrokerIDInvalid, code.ControllerRegisterBroker, registration+"attempt=6")
	check.Equal(t, "the life that is known", late[fieldIncarnation], "4294967296")

	const application = "appliedBrokerId=4 formatLevel=8 registerCheckCode="
	for _, rest := range []string{"", long + long + "x", "x formatLevel=x"} {
		f.expect(code.InvalidParameter, code.ControllerApplyBrokerID, application+rest)
	}
	f.expect(code.Success, code.ControllerApplyBrokerID, application+long+long)
	f.expect(code.InvalidParameter, code.ControllerElectMaster, "brokerId=1 brokerName="+long)

	lives := func(n int) string {
		all := map[int]int{}
		for id := range n {
			all[id] = 1
		}
		return string(check.Must(json.Marshal(all)))
	}
	const outdated = code.ControllerFencedMasterEpoch
	for text, want := range map[string]code.Response{"[": code.InvalidParameter, lives(257): code.InvalidParameter,
		lives(256): outdated} {
		f.wantCode(text, f.send(code.ControllerAlterSyncStateSet, "masterBrokerId=1 masterEpoch=9 incarnations="+text,
			`{"syncStateSet":[1]}`), want)
	}
	for size, want := range map[int]code.Response{256: outdated, 257: code.ControllerInvalidReplicas} {
		f.wantCode("a large set", f.send(code.ControllerAlterSyncStateSet, "masterBrokerId=1 masterEpoch=9",
			`{"syncStateSet":[1`+strings.Repeat(",1", size-1)+`]}`), want)
	}
	hello := envelope{What: whatHello, To: f.node.id}
	for pair, want := range map[string]code.Response{
		"": code.Success, "senderAddress=" + long: code.NoPermission, "formatLevels=x": code.NoPermission,
	} {
		f.wantCode(pair, f.send(quorumCode, pair, string(hello.append(nil))), want)
	}
}

func TestBrokersOfAnotherSiteOrLifeAreNotHeard(t *testing.T) {
	f := serveGroup(t, newSealing(t, 0).state, func(g *Group) {
		r := g.Replicas[2]
		r.Zone = "east"
		g.Replicas[2], g.Fenced = r, []int64{7}
	})
	const refused, unknown = code.ControllerInvalidRequest, code.ControllerBrokerNeedToBeRegistered
	check.Equal(t, "fenced", f.expect(refused, code.BrokerHeartbeat, "brokerId=7")[fieldFenced], "true")
	check.Equal(t, "fenced", f.expect(refused, code.ControllerRegisterBroker, registration+"brokerId=7")[fieldFenced],
		"true")
	f.expect(unknown, code.ControllerRegisterBroker, registration+"brokerId=7 clusterName=other")
	f.expect(unknown, code.BrokerHeartbeat, "brokerId=8")
	f.expect(unknown, code.BrokerHeartbeat, "brokerId=2 incarnation=5")
	f.expect(refused, code.BrokerHeartbeat, "brokerId=3 epoch=2147483646")
	f.expect(refused, code.BrokerHeartbeat, "brokerId=2 epoch=16777216")
	f.reports(refused, 2, election.Report{Floor: 1 << 24})
	f.reports(refused, 2, election.Report{Known: election.Membership{Epoch: 1 << 24}})
	check.Equal(t, "heard", len(f.liveVitals(f.groupOf(testGroup))), 0)
	f.expect(code.Success, code.BrokerHeartbeat, "brokerId=3 epoch=2147483645")
	answer := f.expect(code.Success, code.BrokerHeartbeat, "brokerId=2 epoch=16777215 formatLevel=8 healthy=false")
	check.Equal(t, "controller", answer[fieldControllerID], "n0")
	alive := f.liveVitals(f.groupOf(testGroup))
	check.Equal(t, "sick", fmt.Sprint(alive[2].Sick, alive[3].Sick), "true false")
}

func TestStoreWithALaterDecisionResetsTheGroup(t *testing.T) {
	f := serveGroup(t, newSealing(t, 0).state, nil)
	f.hear(1)
	known := f.groupOf(testGroup).membership()
	f.reports(code.Success, 2, election.Report{Known: known})
	check.Equal(t, "group", f.groupOf(testGroup).ID, 101)
	known.SetEpoch++
	f.reports(code.Success, 2, election.Report{Known: known})
	check.Equal(t, "group", f.groupOf(testGroup).ID, 0)
}

func TestReplicaInfoCarriesLevelsAndZones(t *testing.T) {
	f := serveGroup(t, twoZones(t), func(g *Group) { g.Revived = true })
	f.expect(code.Success, code.BrokerHeartbeat, "brokerId=1 electionPriority=5")
	info := func() string {
		a := f.expect(code.Success, code.ControllerGetReplicaInfo, "formatLevel=8")
		return strings.Join([]string{a[fieldLevel], a[fieldQuorumLevel], a[fieldReplicas], a[fieldZones],
			a[fieldRevived],
			a[fieldPreferred], a[election.FieldMembership], a[fieldOutdated][:20]}, "|")
	}
	const start = `2|7|4|{"1":"a","2":"b","3":"b","4":"a"}|true|`
	check.Equal(t, "fields", info(), start+"||replica 1 at broker1")
	f.expect(code.Success, code.BrokerHeartbeat, "brokerId=3 electionPriority=4")
	check.Equal(t, "fields", info(), start+"3||replica 1 at broker1")
	g := f.groupOf(testGroup).clone()
	g.Level = 0
	check.Equal(t, "fields at level 1", len(f.withZones(g, nil)), 0)
	check.Equal(t, "fields without zones",
		len(f.withZones(newSealing(t, 0).group().withoutHistory(), nil)), 0)
	f.expect(code.ControllerInvalidRequest, code.ControllerElectMaster, "brokerId=1 report={}")
	for cluster, want := range map[string]bool{"*": true, testCluster: true, "other": false} {
		listed := f.send(code.ControllerGetSyncStateData, "allGroupsOf="+cluster, "").Body
		check.Equal(t, cluster, strings.Contains(string(listed), testGroup), want)
	}
}

func TestOperatorLearnsTheOutcomeOfAnElection(t *testing.T) {
	f := serveGroup(t, newSealing(t, 0).state, func(g *Group) { g.SyncStateSet = []int64{1, 2} })
	f.hear(1, 2, 3)
	const failed, name3 = code.ControllerElectMasterFailed, "brokerId=3 designateElect=true "
	refusal := f.expect(failed, code.ControllerElectMaster, name3+"acceptLoss=false")["remark"]
	mentions(t, refusal, "castor status") // Only that asks the replicas, and so may advise a loss.
	check.Equal(t, refusal, strings.Contains(refusal, "--acceptLoss"), false)
	mentions(t, f.expect(failed, code.ControllerElectMaster, name3+"acceptLoss=true")["remark"], "running master")
	mentions(t, f.expect(failed, code.ControllerElectMaster, name3+"acceptLoss=true deposeEpoch=1")["remark"],
		"the election waits for")
	check.Equal(t, "seal", f.groupOf(testGroup).Seal.Successor == 3 && f.groupOf(testGroup).Seal.AcceptLoss, true)
	waiting := func() string {
		return f.expect(code.Success, code.ControllerGetSyncStateData, "allGroupsOf=*")[election.FieldWaiting]
	}
	mentions(t, waiting(), "the election waits for replica 1 at broker1")
	check.Eventually(t, "the named replica is elected", func() bool {
		f.reports(code.Success, 3, election.Report{Sealed: 2})
		return f.groupOf(testGroup).Master == 3
	})
	check.Equal(t, "waiting", waiting(), "")
	g := f.groupOf(testGroup)
	info := f.expect(code.Success, code.ControllerGetReplicaInfo, "formatLevel=8")
	check.Equal(t, "membership", info[election.FieldMembership], election.Encode(g.membership()))
	check.Equal(t, "epoch of the loss", g.LossEpoch, 2)
	for named, want := range map[int64]string{0: "<nil>", 3: "<nil>", 2: "so replica 3 was elected"} {
		answers := make(chan Result)
		f.awaitPromotion(g.withoutHistory(), named, func(res Result) { answers <- res })
		mentions(t, (<-answers).Err, want)
	}
}

func TestWaitingElectionIsLoggedOnce(t *testing.T) {
	s := openElection(t, 0)
	server := &Server{table: s.table, node: &node{}}
	server.cfg.Store(conf.Default[conf.Controller]())
	for _, c := range []struct {
		pause   time.Duration
		notices int
	}{{0, 0}, {2*time.Second - 1, 0}, {1, 1}, {1, 0}} {
		s.now = s.now.Add(c.pause)
		due, waiting := server.advanceLocked(s.state, s.now)
		check.Equal(t, "commands and notices", fmt.Sprint(len(due), len(waiting)), fmt.Sprint(0, c.notices))
	}
}

func TestFirstElectionWaitsForTheCandidates(t *testing.T) {
	state := NewState()
	register(t, state, 2)
	f := serveGroup(t, state, nil)
	f.AwaitCandidates(2)
	f.expect(code.Success, code.BrokerHeartbeat, "brokerId=1 maxOffset=0")
	f.expect(code.Success, code.BrokerHeartbeat, "brokerId=2")
	mentions(t, f.expect(code.ControllerElectMasterFailed, code.ControllerElectMaster, "brokerId=1")["remark"],
		"1 of 2")
	check.NoError(t, f.checkCandidates(f.groupOf(testGroup), byOperator(1)))
	check.Equal(t, "elected", f.HasElected(testGroup) || f.HasElected("other"), false)
	f.expect(code.Success, code.BrokerHeartbeat, "brokerId=2 maxOffset=9")
	check.Equal(t, "master", f.expect(code.Success, code.ControllerElectMaster, "brokerId=1")["masterBrokerId"], "2")
	check.Equal(t, "elected", f.HasElected(testGroup), true)
	check.NoError(t, f.checkCandidates(f.groupOf(testGroup), byBroker(1)))
	check.Equal(t, "notifications", len(f.notify.ready), 0)

	const clean = "isCleanLivingBroker=false brokerControllerIdsToClean=1"
	f.expect(code.ControllerInvalidCleanBrokerMetadata, code.CleanBrokerData, clean)
	f.expect(code.Success, code.CleanBrokerData, clean+" isCleanLivingBroker=true")
	check.Equal(t, "replicas", fmt.Sprint(f.groupOf(testGroup).present()), "[2]")
}

func TestSickMasterIsAskedToHandOver(t *testing.T) {
	asked := make(chan string, 8)
	master := serveRoutes(t, remoting.Route{Code: code.HandOver,
		Serve: remoting.On(func(r *remoting.Request, h *header.HandOverRequest) error {
			asked <- fmt.Sprint(h.MasterEpoch, h.BrokerID)
			return r.OK(nil, nil)
		})})
	f := serveGroup(t, three(t), func(g *Group) { g.Replicas[1] = Replica{Addr: master, Inherits: true} })
	f.hear(1, 2)
	g := f.groupOf(testGroup)
	java, outside := g.clone(), g.clone()
	java.Replicas[1], outside.SyncStateSet = Replica{}, []int64{1}
	check.Equal(t, "can hand over", fmt.Sprint(f.canHandOver(g, 1), f.canHandOver(g, 2), f.canHandOver(g, 3),
		f.canHandOver(java, 2), f.canHandOver(outside, 2)), "false true false false false")
	f.expect(code.Success, code.BrokerHeartbeat, "brokerId=1 healthy=false")
	check.Eventually(t, "the master is replaced", func() bool { return f.groupOf(testGroup).Master == 2 })
	f.mu.Lock()
	failed := maps.Clone(f.failed)
	f.mu.Unlock()
	check.Equal(t, "relieved", fmt.Sprint(failed[testGroup].masters), "[1]")
	_ = f.handOver(g, 2, check.Timeout) // On a busy machine the first request may have run out of time.
	check.Equal(t, "asked", <-asked, "1 2")
}

func TestConfigurationThatCannotBeSavedIsNotApplied(t *testing.T) {
	f := serveGroup(t, three(t), nil)
	f.fs.(*vfs.Mem).Inject(func(vfs.Op, string, int64, int64) error { return context.Canceled })
	mentions(t, f.send(code.UpdateControllerConfig, "", "enableElectUncleanMaster=true").Err(), "was not made")
	check.Equal(t, "applied", f.cfg.Load().EnableElectUncleanMaster, false)
}

func TestControllerWithoutAQuorumRefuses(t *testing.T) {
	t.Parallel()
	other := serveRoutes(t, remoting.Route{Code: quorumCode, Serve: func(r *remoting.Request) error {
		return r.OK(nil, greeting{Cluster: 7, Standing: Stranger}.encode())
	}})
	f := start(t, testConf(t, append(freeAddrs(t, 1), other), 0))
	mentions(t, f.ready(), "no leader")
	f.reports(code.ControllerNotLeader, 1, election.Report{})
	check.Eventually(t, "a revival is refused", func() bool {
		return strings.Contains(string(f.send(code.ReviveSite, "", `{"Zone":"a"}`).Remark), "belongs to another quorum")
	})
	f.node.status.Store(&Status{Leader: Member{"n1", "nowhere"}})
	mentions(t, f.expect(code.ControllerNotLeader, code.ControllerGetSyncStateData, "")["remark"],
		"may have carried out")
	f.node.status.Store(&Status{Leading: true, Members: make([]Member, 2)})
	f.expect(code.SystemBusy, code.ControllerGetReplicaInfo, "")
	f.expect(code.SystemBusy, code.ControllerElectMaster, "brokerId=1")
}

// serveRoutes starts a server and returns its address.
func serveRoutes(t *testing.T, routes ...remoting.Route) string {
	server := check.Must(remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"},
		remoting.NewRouter(zap.NewNop(), routes), zap.NewNop()))
	run := lifecycle.New(context.Background())
	run.Go("server", server.Run)
	t.Cleanup(func() { check.NoError(t, run.Stop()) })
	return server.Addr().String()
}

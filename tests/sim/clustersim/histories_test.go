package clustersim

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// The runs of this file give a cluster empty folders, returning disks, clones and strangers, in any order of
// starts. They have their own producer, because the workload would count the sends of a second history too.

const (
	keepsHistory   guarantee = "the original history keeps every acknowledged message"
	resumesItself  guarantee = "the cluster resumes by itself when its disks return"
	reportsHistory guarantee = "a second history is reported until it is dismissed"
	reportsTwin    guarantee = "a twin is reported"
	keepsName      guarantee = "a known stranger stays out of the routes"
	foundsNoSecond guarantee = "empty brokers wait for a replica that a name server remembers"
	raisesNoAlarm  guarantee = "one history raises no alert about a second"

	// firstMessage is in every log of the original history.
	firstMessage = "<first>"
	// meetingTime is long enough for two servers to notice each other.
	meetingTime = 6 * time.Second
)

// histories is a run of this file.
type histories struct {
	*sim
	sends int
	// original has the messages that the original history has acknowledged, and others counts the rest.
	original []string
	others   int
	// mayConflict is set once a server may have met a second history or a twin.
	mayConflict bool
}

var historyTopologies = map[string]topology{
	"hosts":  {replicas: 3, controllers: 3, sharedHosts: true},
	"one":    {replicas: 3, controllers: 1, sharedHosts: true},
	"fixed":  {replicas: 2, fixed: true, copies: 2},
	"single": {replicas: 1},
}

func TestHistories(t *testing.T) {
	needOverlay(t)
	for name, c := range map[string]struct {
		layout string
		script func(*histories)
		proves guarantee
	}{
		"Restart":           {"hosts", func(h *histories) { h.bootWithoutDisks(0, 0) }, raisesNoAlarm},
		"TwoDisksMissing":   {"hosts", (*histories).waitForThirdHost, foundsNoSecond},
		"AllDisksMissing":   {"hosts", func(h *histories) { h.bootWithoutDisks(3, 0) }, reportsHistory},
		"DisksReturnInTurn": {"hosts", (*histories).returnBesideSecondMaster, resumesItself},
		"SingleDisk":        {"single", func(h *histories) { h.bootWithoutDisks(1, 0) }, reportsHistory},
		"Clone":             {"hosts", func(h *histories) { h.clone(false) }, reportsTwin},
		"CloneLosesLeader":  {"one", func(h *histories) { h.clone(false) }, reportsTwin},
		"CloneStartsFirst":  {"one", func(h *histories) { h.clone(true) }, reportsTwin},
		"Stranger":          {"one", func(h *histories) { h.stranger(false, 1) }, keepsName},
		"StrangerFixed":     {"fixed", func(h *histories) { h.stranger(false, 1) }, keepsName},
		"StrangerFirst":     {"one", func(h *histories) { h.stranger(true, 1) }, reportsHistory},
		"StrangerPair":      {"single", func(h *histories) { h.stranger(true, 2) }, reportsHistory},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if r := simulateHistories(t, envInt(t, "SEED", 1), c.layout, c.script); r.Exercised[c.proves] == 0 {
				t.Errorf("nothing has exercised %q", c.proves)
			}
		})
	}
}

// TestHistorySeeds draws up to three episodes for every fifth of SEEDS seeds from SEED on.
func TestHistorySeeds(t *testing.T) {
	needOverlay(t)
	first := envInt(t, "SEED", 1)
	for seed := first; seed < first+envInt(t, "SEEDS", 4*mistakeShare); seed += mistakeShare {
		layout := pick(rand.New(rand.NewPCG(seed, 5)), "hosts", "hosts", "hosts", "one", "fixed", "single")
		t.Run(fmt.Sprint(seed, "-", layout), func(t *testing.T) {
			t.Parallel()
			simulateHistories(t, seed, layout, func(h *histories) {
				for range 1 + h.rng.IntN(3) {
					h.drawEpisode()
					h.awaitResumption()
				}
			})
		})
	}
}

func (h *histories) drawEpisode() {
	switch n := h.rng.IntN(4); {
	case n == 0:
		h.stranger(h.rng.IntN(2) == 0, pick(h.rng, 1, 2))
	case n == 1 && h.controllers > 0:
		h.clone(h.rng.IntN(2) == 0)
	default:
		h.bootWithoutDisks(1+h.rng.IntN(h.replicas), pick(h.rng, 0, 0, 2*time.Second, 15*time.Second))
	}
}

func simulateHistories(t *testing.T, seed uint64, layout string, script func(*histories)) *result {
	top := historyTopologies[layout]
	top.kinds, top.ownChecks = []string{}, true
	return simulate(t, seed, top, func(s *sim) {
		h := &histories{sim: s}
		s.require(h.sendBody(s.master(), firstMessage) == nil, "the first message is sent")
		h.produce(2 * time.Second)
		script(h)
		if h.awaitResumption() {
			h.checkMessages()
			h.checkAlerts()
		}
	})
}

func (h *histories) expect(g guarantee, holds bool, format string, args ...any) bool {
	h.locked(func() { h.expectLocked(g, holds, format, args...) })
	return holds
}

func (h *histories) sendBody(b *server, body string) error {
	request := &header.SendMessageRequestV2{ProducerGroup: "P", Topic: mainFlow, BornTimestamp: time.Now().UnixMilli()}
	return h.operator.do(b.addr, code.SendMessageV2, request, []byte(body))
}

// produce sends to each broker that says it is a master, for a time.
func (h *histories) produce(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		for _, b := range slices.Concat(h.brokers, h.strays) {
			if info, err := h.operator.admin.BrokerStatus(context.Background(), b.addr); err != nil || !info.Active {
				continue
			}
			h.sends++
			body := fmt.Sprintf("<%d>", h.sends)
			if err := h.sendBody(b, body); err != nil {
				_, _ = h.operator.mqadmin("updateTopic -t %s -b %s", mainFlow, b.addr) // A new history lacks it.
			} else if bytes.Contains(b.disk.log(), []byte(firstMessage)) {
				h.original = append(h.original, body)
			} else {
				h.others++
			}
		}
	}
}

func (h *histories) pause() {
	h.produce(pick(h.rng, 0, 0, 200*time.Millisecond, time.Second, meetingTime))
}

func (h *histories) shuffled(servers []*server) []*server {
	servers = slices.Clone(servers)
	h.rng.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	return servers
}

func (h *histories) startInAnyOrder(servers []*server) {
	for _, v := range h.shuffled(servers) {
		h.release(v)
		h.pause()
	}
}

// bootWithoutDisks restarts the cluster with empty folders on some hosts, and later mounts their disks in
// turn. If lead is not 0, the other hosts start so much later.
func (h *histories) bootWithoutDisks(count int, lead time.Duration) {
	all := slices.Concat(h.quorum, h.brokers)
	hosts := hostsOf(h.shuffled(h.brokers)[:count])
	empty := filter(all, func(v *server) bool { return slices.Contains(hosts, v.host) })
	h.kill(append(all, h.namesrv)...)
	disks := map[*server]*disk{}
	h.mayConflict = h.mayConflict || count > 0
	h.locked(func() {
		h.eventLocked("%v boot without their disks", empty)
		for _, v := range empty {
			disks[v], v.disk = v.disk, newDisk(v.disk.root, ampleSpace)
		}
	})
	h.release(h.namesrv)
	if lead > 0 {
		h.startInAnyOrder(empty)
		h.produce(lead)
		all = without(all, empty...)
	}
	h.startInAnyOrder(all)
	h.produce(meetingTime)
	for _, at := range hosts {
		parts := filter(empty, func(v *server) bool { return v.host == at })
		for _, v := range h.shuffled(parts) {
			h.kill(v)
			h.pause()
			h.locked(func() { v.disk = disks[v] })
		}
		h.event("%v get their disks", parts)
		h.startInAnyOrder(parts)
	}
}

// waitForThirdHost starts two hosts without their disks, long before the one that has its disk.
func (h *histories) waitForThirdHost() {
	h.bootWithoutDisks(2, 15*time.Second)
	h.expect(foundsNoSecond, h.others == 0, "a second history has acknowledged %d messages", h.others)
}

// returnBesideSecondMaster lets the original history claim its name while the master of a second one
// still runs. When that host has its disk too, the original must get the name without a command.
func (h *histories) returnBesideSecondMaster() {
	all := slices.Concat(h.quorum, h.brokers)
	h.kill(all...)
	disks := map[*server]*disk{}
	h.mayConflict = true
	h.locked(func() {
		for _, v := range all {
			disks[v], v.disk = v.disk, newDisk(v.disk.root, ampleSpace)
		}
	})
	h.release(all...)
	h.produce(meetingTime)
	at := h.master().host
	last := filter(all, func(v *server) bool { return v.host == at })
	for _, parts := range [][]*server{without(all, last...), last} {
		h.kill(parts...)
		h.locked(func() {
			for _, v := range parts {
				v.disk = disks[v]
			}
		})
		h.release(parts...)
		h.produce(meetingTime)
	}
	h.expect(resumesItself, h.isRouted(h.master()), "the name stays with a history that has no server left")
}

// addStray returns a broker on a host of its own, which is kept down.
func (h *histories) addStray(name string, serve func(context.Context, *process) error) *server {
	h.mayConflict = true
	at := host(41 + len(h.strays))
	name = fmt.Sprint(name, len(h.strays))
	v := &server{
		name: name, host: at, addr: netip.AddrPortFrom(at, brokerPort).String(), serve: serve, outages: 1,
		disk: newDisk(filepath.Join(filepath.Dir(h.namesrv.disk.root), name), ampleSpace),
	}
	h.locked(func() { h.strays = append(h.strays, v) })
	return v
}

// clone starts a copy of a replica's store, before or during a restart of that replica.
func (h *histories) clone(first bool) {
	b := pick(h.rng, h.brokers...)
	twin, source := h.addStray("clone", h.serveBroker), h.copyDisk(b)
	twin.disk.boltFiles = source.boltFiles
	for name, data := range source.files() {
		if _, bolt := source.boltFiles[name]; !bolt {
			twin.disk.put(filepath.Join(twin.disk.root, name), data)
		}
	}
	if first {
		h.kill(b)
	}
	h.release(twin)
	h.produce(meetingTime)
	if !first {
		h.kill(b)
		for _, c := range h.shuffled(h.quorum) { // Each may become the leader.
			h.restartWith(c, func() { h.produce(2 * time.Second) })
		}
		h.produce(meetingTime)
		h.expect(reportsTwin, !h.isRouted(twin), "%s has displaced %s", twin, b)
	}
	h.release(b)
	h.produce(meetingTime)
	h.kill(twin)
	h.expect(reportsTwin, h.raises(adminext.TwinReplica), "the status lacks %s", twin)
}

// stranger starts a master, and perhaps its slave, with the group's name, before or during a stop of the group.
func (h *histories) stranger(first bool, replicas int) {
	top := topology{replicas: replicas, fixed: replicas > 1}
	serve := func(ctx context.Context, p *process) error {
		cfg, _, err := conf.Load[conf.Broker]("", top.brokerKeys(p), nil)
		must(err)
		b, err := broker.New(cfg, broker.Options{Log: p.log, Clock: &p.clock, FS: p.fs, Net: p.endpoint})
		if err != nil {
			return err
		}
		return b.Run(ctx)
	}
	stray := h.addStray("stranger", serve)
	if !first {
		h.release(stray)
		h.produce(meetingTime)
	}
	h.kill(h.brokers...)
	if h.rng.IntN(2) == 0 {
		h.restartWith(h.namesrv, func() {})
	}
	if first {
		h.release(stray)
	}
	if first && top.fixed { // Otherwise it would join the owner as an empty slave.
		slave := h.addStray("stranger", serve)
		slave.index = 1
		h.release(slave)
		defer func() {
			h.expect(keepsName, !h.isRouted(slave), "%s is routed beside the owner", slave)
			h.kill(slave)
		}()
	}
	h.produce(meetingTime)
	h.expect(keepsName, h.isRouted(stray) == first, "%s is routed: %t", stray, !first)
	h.startInAnyOrder(h.brokers)
	h.produce(meetingTime)
	if first {
		h.expect(reportsHistory, h.raises(adminext.SecondHistory), "the owner is locked out in silence")
		_, err := h.operator.mqadmin("assignBrokerName -b %s -a %s", groupName, h.master().addr)
		h.require(err == nil, "the name is assigned: %v", err)
	}
	h.awaitResumption()
	h.expect(keepsName, !h.isRouted(stray), "%s is routed beside the owner", stray)
	h.kill(h.brokers...)
	h.produce(meetingTime)
	h.expect(keepsName, !h.isRouted(stray), "%s is routed in the owner's next stop", stray)
	h.release(h.brokers...)
	h.kill(stray)
}

func (h *histories) isRouted(v *server) bool {
	brokers, _ := h.operator.admin.Brokers(context.Background(), "")
	for _, b := range brokers {
		if b.Addr == v.addr {
			return true
		}
	}
	return false
}

// awaitResumption requires the routed master to acknowledge a message that all replicas then hold.
func (h *histories) awaitResumption() bool {
	resumed := h.await(recoveryTime, func() bool {
		before := len(h.original)
		h.produce(time.Millisecond)
		lacks := func(b *server) bool { return !bytes.Contains(b.disk.log(), []byte(h.original[before])) }
		return len(h.original) > before && !slices.ContainsFunc(h.brokers, lacks) && h.allInSync() &&
			h.routedMaster(h.operator) == h.master().addr
	})
	if !resumed {
		out, err := h.operator.mqadmin("status --noProbes")
		h.event("%s%v", out, err)
	}
	return h.expect(resumesItself, resumed, "the controllers say %v", h.currentView())
}

func (h *histories) checkMessages() {
	served := map[string]bool{}
	for offset, more := int64(0), true; more; {
		messages, _ := h.pullFrom(h.master(), mainFlow, offset)
		for _, m := range messages {
			served[string(m.Record.Body())] = true
		}
		offset, more = offset+int64(len(messages)), len(messages) > 0
	}
	lost := filter(h.original, func(body string) bool { return !served[body] })
	h.expect(keepsHistory, len(lost) == 0, "%d of %d are lost: %v", len(lost), len(h.original), lost)
}

func (h *histories) raises(name string) bool {
	report, err := status.Read(context.Background(), h.operator.admin, status.Options{})
	must(err)
	return !report.AllWell() && slices.ContainsFunc(report.Alerts, func(a status.Alert) bool { return a.Name == name })
}

// checkAlerts requires the alerts to outlast a restart of all servers, and their dismissal too.
func (h *histories) checkAlerts() {
	restart := func() {
		all := slices.Concat([]*server{h.namesrv}, h.quorum, h.brokers)
		h.kill(all...)
		h.release(all...)
		h.awaitResumption()
	}
	restart()
	if h.others > 0 {
		h.expect(reportsHistory, h.raises(adminext.SecondHistory), "another history has %d messages", h.others)
	}
	if h.mayConflict {
		_, err := h.operator.mqadmin("dismissConflicts")
		h.require(err == nil, "the conflicts are dismissed: %v", err)
		restart()
	}
	h.expect(raisesNoAlarm, !h.raises(adminext.SecondHistory) && !h.raises(adminext.TwinReplica), "an alert is left")
}

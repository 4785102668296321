package clustersim

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// The runs of this file lose a site or most hosts, go on with what is left, and come home. Servers restart at any
// step. shop_test.go has the application, and rescuer_test.go the operator.

const (
	statusLeadsOut    guarantee = "the commands that the status names bring the sends back"
	statusLeadsHome   guarantee = "the cluster is healthy again when its hosts have returned"
	keepsOrders       guarantee = "an acknowledged message is in the log at the end, unless its disks are lost"
	deliversTheLog    guarantee = "a running consumer skips no message of the log"
	revivalIsTruthful guarantee = "a revived site that is said to have every acknowledged message has them"
	fencedHostRejoins guarantee = "a fenced host rejoins"
	savesMessages     guarantee = "a returning host saves messages, and the status leads to their sending"
	sendsOnce         guarantee = "a saved message is stored once"
	survivorsRestart  guarantee = "the survivors restart before the rescue"
	survivesAnother   guarantee = "a second loss happens on the way home"
	lossIsAccepted    guarantee = "the status leads to an accepted loss"

	// rescueTime bounds a rescue, and the way home, after the last restart.
	rescueTime = 3 * time.Minute
	// thinkingTime is how long the operator lets a status stand before running its command.
	thinkingTime = 3 * time.Second
	// longOutage outlasts every timeout by which a server forgets another.
	longOutage = 10 * time.Minute
)

var disasterGuarantees = []guarantee{
	statusLeadsOut, statusLeadsHome, keepsOrders, deliversTheLog, revivalIsTruthful, fencedHostRejoins, savesMessages,
	sendsOnce, survivorsRestart, survivesAnother, lossIsAccepted,
}

// disaster is a run of this file. Host i has the broker and the controller of that index.
type disaster struct {
	*sim
	shop    *shop
	rescuer *client
	// lost has the hosts that are down or cut off, each with the function that brings it back.
	lost map[int]func()
	// restarts is how many more times a server may restart at a bad moment.
	restarts int
	// destroyed has the orders whose last copy was lost with a disk, or with its power.
	destroyed orders
	// resent has those that were in a saved file, and not in the log, when the operator sent the files.
	resent orders
	// revived has the sites that the operator has let go on alone.
	revived map[string]bool
}

// TestDisasterSeeds runs SEEDS seeds from SEED on.
func TestDisasterSeeds(t *testing.T) {
	needOverlay(t)
	total := newTally(0)
	t.Cleanup(func() { total.reportOn(t, disasterGuarantees, 100) })
	first := envInt(t, "SEED", 1)
	for seed := first; seed < first+envInt(t, "SEEDS", 4); seed++ {
		rng := rand.New(rand.NewPCG(seed, 6))
		hosts, promise := pick(rng, 3, 3, 3, 5), pick(rng, firstSite, firstSite, bothSites, bothSites, "")
		top := disasterTopology(hosts, promise)
		top.syncFlush = rng.IntN(4) == 0
		t.Run(fmt.Sprint(seed, "-", hosts, promise), func(t *testing.T) {
			t.Parallel()
			total.add(simulateDisaster(t, seed, top, (*disaster).draw))
		})
	}
}

func TestDisasters(t *testing.T) {
	needOverlay(t)
	for name, c := range map[string]struct {
		promise string
		script  func(*disaster)
		proves  guarantee
	}{
		// The consumers are ahead of the far site, and poll it while the operator thinks.
		"SlowRevival": {firstSite, func(d *disaster) {
			d.cutLink(d.hostsIn(west), 8*time.Second)
			d.crash(d.hostsIn(east)...)
			time.Sleep(45 * time.Second)
		}, savesMessages},
		"ColdStart": {bothSites, func(d *disaster) {
			d.crash(d.hostsIn(east)...)
			d.restartAll()
			time.Sleep(longOutage)
			d.require(d.routedMaster(d.rescuer) == "", "a replica without a role gives clients no route")
		}, revivalIsTruthful},
		// The other replica of the revived site is not fenced, and has more than the survivor.
		"RevivalOfHalfASite": {firstSite, func(d *disaster) {
			d.cutLink([]int{1}, 12*time.Second)
			d.crash(0, 2)
		}, statusLeadsHome},
		// The revived controller has forgotten the group, so it gives the restarted broker no role.
		"RestartAfterARevivedQuorum": {"", func(d *disaster) {
			d.crash(0, 1)
			time.Sleep(5 * time.Second)
			d.perform(nextCommand(d.readStatus()))
			d.restartAll()
		}, lossIsAccepted},
		"ReturnAfterAnAcceptedLoss": {"", func(d *disaster) {
			d.cutLink([]int{2}, 12*time.Second)
			d.crash(0, 1)
		}, savesMessages},
		// The consumers stay with the hosts that are cut off. The new master restarts before it can take a send.
		"RestartAfterAnAcceptedLoss": {"", func(d *disaster) {
			d.cutOff(0, 1)
			for range 2 {
				time.Sleep(20 * time.Second)
				d.perform(nextCommand(d.readStatus()))
			}
			time.Sleep(5 * time.Second)
			d.restartAll()
		}, deliversTheLog},
		// While the new master is down, the consumers return to the former one.
		"FormerMasterServesAgain": {"", func(d *disaster) {
			d.cutOff(0, 1)
			d.rescue()
			d.kill(d.hostServers(2)...)
			d.bringBack(0)
			time.Sleep(5 * time.Second)
			d.release(d.hostServers(2)...)
		}, deliversTheLog},
		"ColdStartWithoutSites": {"", func(d *disaster) {
			d.crash(0, 1)
			d.restartAll()
		}, lossIsAccepted},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := simulateDisaster(t, envInt(t, "SEED", 1), disasterTopology(3, c.promise), func(d *disaster) {
				if c.script(d); d.rescue() {
					time.Sleep(30 * time.Second)
				}
			})
			if r.Exercised[c.proves] == 0 {
				t.Errorf("nothing has exercised %q", c.proves)
			}
		})
	}
}

func TestDisasterThatLeavesOneHostInEachSite(t *testing.T) {
	t.Parallel()
	simulateDisaster(t, envInt(t, "SEED", 1), disasterTopology(5, firstSite), func(d *disaster) {
		d.crash(0, 1, 4)
		d.rescue()
	})
}

func disasterTopology(hosts int, promise string) topology {
	return topology{
		replicas: hosts, controllers: hosts, sharedHosts: true, promise: promise, kinds: []string{}, ownChecks: true,
	}
}

// simulateDisaster runs a script, brings the lost hosts home, and accounts for every order.
func simulateDisaster(t *testing.T, seed uint64, top topology, script func(*disaster)) *result {
	return simulate(t, seed, top, func(s *sim) {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		d := &disaster{
			sim: s, rescuer: newClient(s.net.Endpoint(rescuerHost), s.work.AnswerCheck),
			lost: map[int]func(){}, resent: orders{}, destroyed: orders{}, revived: map[string]bool{},
		}
		defer d.rescuer.Close()
		var stopSending func()
		d.shop, stopSending = openShop(ctx, s)
		time.Sleep(between(s.rng, 6*time.Second, 12*time.Second))
		script(d)
		isHome := d.isSound() && d.comeHome()
		stopSending()
		if isHome {
			d.account()
		}
	})
}

func (d *disaster) isSound() (sound bool) {
	d.locked(func() { sound = len(d.failures) == 0 })
	return sound
}

// draw loses some hosts and rescues the rest. A second loss may follow when one host has returned.
func (d *disaster) draw() {
	d.restarts = pick(d.rng, 0, 1, 2, 4)
	d.strike(d.drawVictims())
	if !d.rescue() {
		return
	}
	time.Sleep(pick(d.rng, 0, 5*time.Second, 30*time.Second))
	if d.rng.IntN(3) > 0 {
		return
	}
	survivors := d.runningHosts()
	returned := pick(d.rng, slices.Sorted(maps.Keys(d.lost))...)
	d.bringBack(returned)
	victims := []int{returned}
	if d.rng.IntN(2) == 0 {
		d.tendFor(between(d.rng, time.Second, 20*time.Second))
	} else if d.awaitVoterInSync(returned) && d.rng.IntN(2) == 0 {
		victims = survivors
	}
	d.locked(func() { d.exerciseLocked(survivesAnother) })
	d.crash(victims...)
	d.think()
	d.rescue()
}

// drawVictims returns a site, or most hosts.
func (d *disaster) drawVictims() []int {
	if d.promise != "" && d.rng.IntN(5) > 0 {
		return d.hostsIn(pick(d.rng, east, east, east, west))
	}
	return d.rng.Perm(d.replicas)[:majority(d.replicas)+d.rng.IntN(d.replicas/2)]
}

// strike takes hosts away, perhaps after the others have fallen behind.
func (d *disaster) strike(victims []int) {
	survivors := filter(d.runningHosts(), func(i int) bool { return !slices.Contains(victims, i) })
	if d.rng.IntN(2) == 0 {
		d.cutLink(survivors, between(d.rng, 200*time.Millisecond, 15*time.Second))
	}
	switch d.rng.IntN(4) {
	case 0:
		d.crash(victims...)
	case 1:
		d.cutOff(victims...)
	case 2:
		d.losePower(victims...)
		d.markLost(victims...)
	default: // All lose power, and only the survivors return.
		d.losePower(d.runningHosts()...)
		d.markLost(victims...)
		d.release(d.hostServers(survivors...)...)
	}
	d.think()
}

// think lets time pass before the remedy, in which everything that is left may restart.
func (d *disaster) think() {
	time.Sleep(pick(d.rng, 0, 5*time.Second, 25*time.Second))
	if d.rng.IntN(2) == 0 {
		d.restartAll()
	}
	time.Sleep(pick(d.rng, 0, 5*time.Second, 25*time.Second))
	if d.rng.IntN(20) == 0 {
		time.Sleep(longOutage)
	}
}

func (d *disaster) hostsIn(site string) (hosts []int) {
	for i := range d.replicas {
		if d.siteOf(i) == site {
			hosts = append(hosts, i)
		}
	}
	return hosts
}

func (d *disaster) runningHosts() (hosts []int) {
	for i := range d.replicas {
		if d.lost[i] == nil {
			hosts = append(hosts, i)
		}
	}
	return hosts
}

func (d *disaster) hostServers(hosts ...int) (servers []*server) {
	for _, i := range hosts {
		servers = append(servers, d.quorum[i], d.brokers[i])
	}
	return servers
}

// cutLink separates some hosts from the others for a time. The link is back when it returns.
func (d *disaster) cutLink(hosts []int, duration time.Duration) {
	servers := d.hostServers(hosts...)
	defer d.cut(servers, d.others(servers...), true)()
	time.Sleep(duration)
}

// markLost notes hosts whose servers are kept down.
func (d *disaster) markLost(hosts ...int) {
	for _, i := range hosts {
		d.lost[i] = func() { d.release(d.hostServers(i)...) }
	}
}

func (d *disaster) crash(hosts ...int) {
	d.kill(d.hostServers(hosts...)...)
	d.markLost(hosts...)
}

// cutOff leaves hosts running, where only the application reaches them. They return together.
func (d *disaster) cutOff(hosts ...int) {
	servers := d.hostServers(hosts...)
	rest := append(d.others(servers...), d.namesrv, &server{name: "operator", host: rescuerHost})
	restore := d.cut(servers, rest, true)
	for _, i := range hosts {
		d.lost[i] = func() {
			restore()
			for _, other := range hosts {
				delete(d.lost, other)
			}
		}
	}
}

// destroying notes the orders of which a fault takes the last copy.
func (d *disaster) destroying(fault func()) {
	onDisks := func() orders {
		all := orders{}
		d.locked(func() {
			for _, b := range d.brokers {
				maps.Copy(all, ordersIn(b.disk.log()))
				maps.Copy(all, b.disk.savedOrders())
			}
		})
		return all
	}
	before := onDisks()
	fault()
	for _, order := range before.without(onDisks()) {
		d.destroyed[order] = true
	}
}

// losePower leaves the servers of the hosts down.
func (d *disaster) losePower(hosts ...int) {
	servers := d.hostServers(hosts...)
	d.event("power loss of %v", servers)
	for _, at := range hostsOf(servers) {
		d.net.PowerOff(at)
	}
	d.halt(servers...)
	d.destroying(func() {
		d.locked(func() {
			for _, i := range hosts {
				d.brokers[i].disk.losePower(d.rng, pick(d.rng, vfs.CrashKeep, vfs.CrashDrop, vfs.CrashMix))
			}
		})
	})
}

// restartAll kills all that is left, and starts it again.
func (d *disaster) restartAll() {
	servers := append(d.hostServers(d.runningHosts()...), d.namesrv)
	d.kill(servers...)
	d.release(servers...)
	d.locked(func() { d.exerciseLocked(survivorsRestart) })
}

// maybeRestart restarts a host, one server or everything, while restarts are left.
func (d *disaster) maybeRestart() (restarted bool) {
	if d.restarts == 0 || d.rng.IntN(3) > 0 {
		return false
	}
	d.restarts--
	i := pick(d.rng, d.runningHosts()...)
	servers := pick(d.rng, d.hostServers(i), []*server{d.brokers[i]}, []*server{d.quorum[i]}, []*server{d.namesrv})
	switch d.rng.IntN(4) {
	case 0:
		d.restartAll()
	case 1:
		d.losePower(i)
		d.release(d.hostServers(i)...)
	default:
		d.kill(servers...)
		d.release(servers...)
	}
	return true
}

// bringBack starts a lost host with its disk, or with an empty one.
func (d *disaster) bringBack(i int) {
	start := d.lost[i]
	if start == nil {
		return
	}
	delete(d.lost, i)
	b, c := d.brokers[i], d.quorum[i]
	var isDown bool
	d.locked(func() { isDown = !b.running() && !b.fenced && !c.fenced })
	if isDown && d.rng.IntN(4) == 0 {
		d.event("the disk of %s never returns", b)
		d.destroying(func() { d.locked(func() { b.disk = newDisk(b.disk.root, ampleSpace) }) })
		d.forgetQuorum(c)
	}
	d.event("the host of %s returns", b)
	start()
}

func (d *disaster) tendFor(duration time.Duration) {
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(time.Second) {
		d.tendHosts()
	}
}

// awaitVoterInSync reports whether a returned host comes to have all that a rescue needs.
func (d *disaster) awaitVoterInSync(i int) bool {
	for range 30 {
		d.tendFor(time.Second)
		for _, g := range d.readStatus().Groups {
			for _, r := range g.Replicas {
				isInSync := r.Addr == d.brokers[i].addr && r.Error == "" && r.InSync != nil && *r.InSync
				if isInSync && slices.Contains(g.Controllers, d.quorum[i].addr) {
					time.Sleep(5 * time.Second)
					return true
				}
			}
		}
	}
	return false
}

// follow runs the commands that the status names until a goal is reached, and reports whether it is.
func (d *disaster) follow(goal guarantee, isReached func() bool) bool {
	var seen string
	for end := time.Now().Add(rescueTime); time.Now().Before(end); time.Sleep(thinkingTime) {
		if d.maybeRestart() {
			end = time.Now().Add(rescueTime)
		}
		d.tendHosts()
		if isReached() {
			d.locked(func() { d.exerciseLocked(goal) })
			return true
		}
		line := nextCommand(d.readStatus())
		if line != "" && line == seen {
			d.perform(line)
			line = ""
		}
		seen = line
	}
	out, err := d.rescuer.mqadmin("status --noProbes")
	d.fail(violation(goal), "%s%v", out, err)
	return false
}

// perform runs a command, during which a server may restart. The operator may then interrupt the command.
func (d *disaster) perform(line string) {
	ctx, interrupt := context.WithCancel(context.Background())
	defer interrupt()
	d.locked(func() { d.mayFence = true })
	d.event("$ %s", line)
	acknowledged := d.shop.acknowledgedSoFar()
	if line == resendCommand {
		d.noteSaved()
	}
	result := make(chan string)
	go func() {
		output, _ := d.shell(ctx, line)
		result <- output
	}()
	time.Sleep(between(d.rng, 0, 3*time.Second))
	if d.maybeRestart() && d.rng.IntN(2) == 0 {
		interrupt()
	}
	output := <-result
	d.event("%s", output)
	if strings.Contains(line, "--acceptLoss") {
		d.locked(func() { d.exerciseLocked(lossIsAccepted) })
	}
	if site, isRevival := strings.CutPrefix(line, "castor site revive "); isRevival {
		d.checkRevival(site, output, acknowledged)
	}
}

// noteSaved notes the orders that only the saved files have.
func (d *disaster) noteSaved() {
	master := d.master()
	d.locked(func() {
		d.exerciseLocked(savesMessages)
		logged := ordersIn(master.disk.log())
		for _, b := range d.brokers {
			for _, order := range b.disk.savedOrders().without(logged) {
				d.resent[order] = true
			}
		}
	})
}

// checkRevival compares what castor site revive has said of a loss with the disks of the site.
func (d *disaster) checkRevival(site, output string, acknowledged orders) {
	isFirst := len(d.revived) == 0
	d.revived[site] = true
	if !isFirst || !strings.Contains(output, "has every acknowledged message") {
		return
	}
	held := orders{}
	d.locked(func() {
		for _, i := range d.hostsIn(site) {
			maps.Copy(held, ordersIn(d.brokers[i].disk.log()))
		}
		missing := acknowledged.without(held)
		d.expectLocked(revivalIsTruthful, len(missing) == 0, "%s lacks %v", site, missing)
	})
}

// rescue brings the sends back without the lost hosts.
func (d *disaster) rescue() bool {
	return d.follow(statusLeadsOut, func() bool {
		st := d.readStatus()
		if len(st.Groups) == 0 || !st.Groups[0].AcceptsSends || nextCommand(st) != "" {
			return false
		}
		return d.shop.send(d.rescuer, d.routedMaster(d.rescuer))
	})
}

// comeHome brings the lost hosts back in any order.
func (d *disaster) comeHome() bool {
	for _, i := range d.rng.Perm(d.replicas) {
		if d.lost[i] != nil {
			d.bringBack(i)
			d.maybeRestart()
			d.tendFor(pick(d.rng, 0, 0, 2*time.Second, 15*time.Second))
		}
	}
	return d.follow(statusLeadsHome, func() bool {
		leader, _ := d.leader()
		st := d.readStatus()
		return st.Healthy && nextCommand(st) == "" && d.allInSync() && len(leader.Members()) == d.replicas
	})
}

// account requires each acknowledged order to be delivered, unless it was destroyed.
func (d *disaster) account() {
	time.Sleep(time.Second)
	acknowledged := d.shop.acknowledgedSoFar()
	master := d.master()
	var log []byte
	d.locked(func() { log = master.disk.log() })
	logged := ordersIn(log)
	twice := filter(logged.without(), func(order string) bool { return bytes.Count(log, []byte(order)) > 1 })
	twice = filter(twice, func(order string) bool { return d.resent[order] })
	maps.DeleteFunc(logged, func(order string, _ bool) bool { return !acknowledged[order] })
	d.await(time.Minute, func() bool { return len(d.shop.undelivered(logged)) == 0 })
	skipped := d.shop.undelivered(logged)
	lost := acknowledged.without(logged, d.destroyed)
	d.locked(func() {
		d.expectLocked(deliversTheLog, len(skipped) == 0, "%d are skipped: %v", len(skipped), skipped)
		d.expectLocked(keepsOrders, len(lost) == 0, "%d of %d are lost: %v", len(lost), len(acknowledged), lost)
		d.expectLocked(sendsOnce, len(twice) == 0, "%v are stored twice", twice)
	})
}

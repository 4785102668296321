package broker

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// agreedClock is a clock whose steps all replicas make together.
type agreedClock struct{ clock.Clock }

func (c agreedClock) StampMs(lastMs int64) int64 { return max(lastMs, c.NowMs()) }
func (c agreedClock) ExpiryMs() int64            { return c.NowMs() }

func (b *testBroker) alertsOfItsClock() bool {
	return strings.Contains(b.client.conditions(), "CastorClockSkew")
}

// startClocks returns three replicas in sync whose clocks can be set, the master first.
func startClocks(t *testing.T) (g *coldGroup, master *testBroker) {
	g = &coldGroup{t: t}
	keys := map[string]string{
		"enableControllerMode": "true", "controllerAddr": startController(t), "haListenPort": "0",
		"metricsExporterType": "PROM", "metricsPromExporterPort": "0",
	}
	for range 3 {
		b := newTestBroker(t, new(shiftedClock), keys)
		b.clkIsOwn = true
		b.start()
		g.live = append(g.live, b)
	}
	master = g.awaitMaster()
	master.putTopic("T", "")
	time.Sleep(3 * time.Second)
	return g, master
}

func (b *testBroker) setClock(ahead time.Duration) {
	b.clk.(*shiftedClock).stepMs.Store(ahead.Milliseconds())
}

// storesAhead returns by how much the time of a new message is ahead, to the second.
func (b *testBroker) storesAhead() time.Duration {
	b.client.send("T", 0, "text")
	last := b.last("T", 0)
	return time.Until(time.UnixMilli(last.StoreTimestamp())).Round(time.Second)
}

func TestMasterWithAWrongClockAlertsAndHandsOver(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g, wrong := startClocks(t)
		check.Equal(t, "alerts of a healthy master", len(wrong.alerts.Report().Conditions), 0)
		wrong.setClock(96 * time.Hour)
		time.Sleep(time.Second)
		check.Equal(t, "the store time", wrong.storesAhead(), 0)
		time.Sleep(5 * time.Second)
		next := g.awaitMaster()
		check.Equal(t, "the master has changed", next != wrong, true)
		check.Equal(t, "the store time of the next master", next.storesAhead(), 0)
		check.Equal(t, "the alert", wrong.alertsOfItsClock(), true)
		wrong.setClock(0)
		time.Sleep(time.Second)
		check.Equal(t, "alerts after the correction", wrong.alertsOfItsClock(), false)
	})
}

func TestStepOfAllClocksIsFollowedWithoutASwitch(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g, master := startClocks(t)
		for _, ahead := range []time.Duration{8 * time.Hour, 0} {
			for _, b := range g.live {
				b.setClock(ahead)
			}
			time.Sleep(time.Second)
			check.Equal(t, "the store time", master.storesAhead(), ahead)
		}
		time.Sleep(5 * time.Second)
		check.Equal(t, "the master stays", g.awaitMaster(), master)
	})
}

// termProbe is a master service that reports how far the broker's time is ahead when a term begins.
type termProbe struct {
	clk   clock.Clock
	ahead chan time.Duration
}

func (p termProbe) BeginTerm(*journal.Term) { p.ahead <- time.Until(time.UnixMilli(p.clk.NowMs())) }

func (termProbe) RunMaster(context.Context, *journal.Term) error { return nil }

func TestSlaveComparesTheClocksBeforeItActs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, map[string]string{"enableSlaveActingMaster": "true", "syncBrokerMemberGroupPeriod": "100"})
		master := c.add("a", "haListenPort", "10912")
		var slaves []*testBroker
		for _, id := range []string{"1", "2"} {
			slave := c.prepare("a", "brokerRole", "SLAVE", "brokerId", id, "haMasterAddress", master.ha.HAAddr())
			slave.clkIsOwn = true
			slave.start()
			slaves = append(slaves, slave)
		}
		time.Sleep(5 * time.Second)
		acting := slaves[0]
		acting.stop()
		master.stop()
		ahead := make(chan time.Duration, 10)
		acting.prepare = func(b *Broker) {
			b.journal.Register("probe", termProbe{b.clk, ahead})
			b.group.Replicated = func() bool { // Finding the other clocks takes a while.
				time.Sleep(900 * time.Millisecond)
				return true
			}
		}
		acting.setClock(time.Hour)
		acting.start()
		acting.until("it acts", func() bool { return len(ahead) > 0 })
		check.Equal(t, "the time at which it begins", (<-ahead).Round(time.Second), 0)
	})
}

// sleepingClock is that of a machine which has slept for as long as its wall clock is ahead.
type sleepingClock struct{ shiftedClock }

func (c *sleepingClock) Slept(time.Time) time.Duration {
	return time.Duration(c.stepMs.Load()) * time.Millisecond
}

func TestTimeIsRightAtOnceAfterASleep(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const sleep = 8 * time.Hour
		machine := new(sleepingClock)
		b := newTestBroker(t, machine, nil)
		b.clkIsOwn = true
		b.start()
		b.putTopic("T", "")
		b.putTopic("Later", "")
		b.client.send("Later", 0, "timer", "TIMER_DELAY_SEC", "1800")
		b.client.send("Later", 0, "level", "DELAY", "16")
		time.Sleep(3 * time.Second)

		machine.stepMs.Store(sleep.Milliseconds())
		check.Equal(t, "the store time", b.storesAhead(), sleep)
		b.client.send("Later", 0, "new", "TIMER_DELIVER_MS", fmt.Sprint(machine.NowMs()+2000))
		time.Sleep(1500 * time.Millisecond)
		check.Equal(t, "overdue messages", len(b.all("Later", 0)), 2)
		time.Sleep(time.Second)
		check.Equal(t, "with the new timer", len(b.all("Later", 0)), 3)
		check.Equal(t, "the alert", b.alertsOfItsClock(), false)
	})
}

package broker

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/broker/internal/rpc"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

// growingReads lists the requests that wait for more reads on a larger store, with the reasons.
var growingReads = map[code.Request]string{}

// coldBroker has restarted on a store of many topics. Each has a consumer group that has stopped.
type coldBroker struct {
	*testBroker
	reads atomic.Int64
	first header.SendMessageResponse
	// failsInBackground lets only requests and scrapes read the queues.
	failsInBackground atomic.Bool
}

// nearlyFull is a disk on which the status lists the largest topics.
type nearlyFull struct{ vfs.Unsynced }

func (nearlyFull) Usage(string) (total, avail int64, err error) { return 100 << 30, 18 << 30, nil }

// isBackground reports whether the goroutine serves neither a request nor a scrape.
func isBackground() bool {
	var callers [64]uintptr
	return !slices.ContainsFunc(callers[:runtime.Callers(0, callers[:])], func(pc uintptr) bool {
		name := runtime.FuncForPC(pc).Name()
		return strings.Contains(name, "/remoting.") || strings.Contains(name, "/metrics.")
	})
}

func startCold(t *testing.T, topics int) *coldBroker {
	b := &coldBroker{testBroker: startBroker(t, map[string]string{
		"mappedFileSizeCommitLog": "131072", "maxMessageSize": "4096", "scrubBytesPerSecond": "0",
	})}
	for round := range 3 {
		for i := range int32(topics * 4) {
			if sent := b.client.send(fmt.Sprint("T", i/4), i%4, strings.Repeat("x", 300)); round == 0 && i == 0 {
				b.first = sent
			}
		}
	}
	for i := range int32(topics * 4) {
		group := fmt.Sprint("G", i/4)
		check.Must(b.meta.EnsureGroup(group, true))
		check.NoError(t, b.commit(state.OffsetPut(group, fmt.Sprint("T", i/4), i%4, 1)))
	}
	b.disk = vfs.Faulty(nearlyFull{}, func(op vfs.Op, path string, _, _ int64) error {
		if isRead := op == vfs.OpReadAt || op == vfs.OpReadDir || op == vfs.OpOpen; isRead && !isBackground() {
			b.reads.Add(1)
		} else if op == vfs.OpReadAt && b.failsInBackground.Load() && strings.Contains(path, "consumequeue") {
			return errors.New("the test fails this read")
		}
		return nil
	})
	b.restart()
	b.until("the broker is master", func() bool { return b.journal.Active() != nil })
	return b
}

// readAll reads all metrics, and returns the number of series and the sum of one.
func (b *coldBroker) readAll(name string) (count int, sum float64) {
	read := b.metrics.Reader()
	for _, m := range Metrics() {
		read(m.Name)
	}
	series, _ := read(name)
	for _, s := range series {
		sum += s.Value
	}
	return len(series), sum
}

// walk counts the reads of each request.
func (b *coldBroker) walk() map[code.Request]int64 {
	s := &scene{variables: []string{"$T", "T0", "$G", "G0", "$C", "C", "$P", "P", "$N", "N", "$M", b.first.MsgID}}
	s.set("$O", check.Must(b.store.Queues.Get("T0", 0).At(0)).Phy)
	cases := []routeCase{
		{code: code.UpdateBrokerConfig, body: "fileReservedTime=0"},
		{code: code.ListOwnTopics, fields: usage.Field + "=" + usage.All},
	}
	for _, text := range []string{noBody, usualBody} { // Without a body, some requests concern all groups.
		for _, rc := range rpc.Codes() {
			if !slices.Contains(requestsOfServers, rc) {
				cases = append(cases, routeCase{code: rc, body: text})
			}
		}
	}
	counts := map[code.Request]int64{}
	for i, c := range cases {
		own := *s
		if strings.Contains(c.code.String(), "DELETE") || c.code == code.EmptyTopic {
			own.set("$T", fmt.Sprint("T", 1+i%50))
			own.set("$G", fmt.Sprint("G", 1+i%50))
		}
		h, data := own.request(c.fields, c.body)
		synctest.Wait()
		b.reads.Store(0)
		b.client.call(c.code, h, data)
		counts[c.code] += b.reads.Load()
	}
	return counts
}

func TestReadsOfARequestDoNotGrowWithTheStore(t *testing.T) {
	t.Parallel()
	var counts [2]map[code.Request]int64
	var scrapes [2]int64
	walked := t.Run("sizes", func(t *testing.T) {
		for i, topics := range []int{80, 240} {
			t.Run(fmt.Sprint(topics), func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) {
					b := startCold(t, topics)
					synctest.Wait()
					b.reads.Store(0)
					b.readAll("rocketmq_go_log_io_seconds")
					scrapes[i] = b.reads.Load()
					counts[i] = b.walk()
				})
			})
		}
	})
	if !walked {
		return
	}
	// Package lookup allows 256 figures of three reads at once, because a read takes no time here. That is less
	// than one read for each queue of the larger store.
	const allowance = 3*256 + 32
	check.Equal(t, "the reads of a scrape", scrapes[1], scrapes[0])
	check.Equal(t, "reads are counted", scrapes[0] > 0 && counts[0][code.ViewMessageByID] > 0, true)
	for rc, large := range counts[1] {
		small := counts[0][rc]
		if grows := large > max(small, allowance); grows != (growingReads[rc] != "") {
			t.Errorf("%s reads %d and then %d times; its listed reason is %q", rc, small, large, growingReads[rc])
		}
	}
}

func TestFiguresOfAColdStoreBecomeExact(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const topics = 100
		b := startCold(t, topics)
		_, pending := b.readAll("rocketmq_go_consumer_pending_ages")
		check.Equal(t, "ages are pending", pending > 0, true)
		check.Equal(t, "that raises an alert", strings.Contains(b.client.conditions(), "MetricsIncomplete"), false)
		check.Equal(t, "the status hears of it", b.alerts.Report().Remarks[0].Name, adminext.PendingAges)
		warning := string(b.client.ok(code.UpdateBrokerConfig, nil, "fileReservedTime=0").Remark)
		check.Equal(t, warning, strings.Contains(warning, "at most 8 of G0"), true)

		time.Sleep(3 * time.Second)
		b.reads.Store(0)
		ages, _ := b.readAll("rocketmq_consumer_lag_latency")
		_, threatened := b.readAll("rocketmq_go_deletion_pending_messages")
		check.Equal(t, "groups with an age", ages, topics)
		check.Equal(t, "few reads", b.reads.Load() < 10, true)
		var want float64
		for i := range int32(topics * 4) {
			for _, v := range b.all(fmt.Sprint("T", i/4), i%4)[1:] {
				if v.PhyOffset() < b.store.Log.End()/131072*131072 {
					want++
				}
			}
		}
		check.Equal(t, "threatened messages", threatened, want)
	})
}

func TestAClientGetsTheStartOfAQueueThatTheBackgroundHasNotSearched(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const topics = 40
		b := startCold(t, topics)
		for before := len(b.store.Log.Segments()); len(b.store.Log.Segments()) == before; {
			b.client.send("Filler", 0, strings.Repeat("x", 4000))
		}
		for i := range int32(topics * 4) {
			b.client.send(fmt.Sprint("T", i/4), i%4, "in the last segment")
		}
		b.failsInBackground.Store(true)
		defer b.failsInBackground.Store(false)
		b.client.ok(code.UpdateBrokerConfig, nil, "fileReservedTime=0")
		check.NoError(t, b.store.Clean(true))
		synctest.Wait()
		check.Equal(t, "the start before the search", b.store.Queues.Get("T0", 0).Min(), 0)
		offset, _ := b.client.ok(code.GetMinOffset, &header.GetMinOffsetRequest{Topic: "T0"}, "").Ext("offset")
		check.Equal(t, "the start that a client gets", offset, "3")
	})
}

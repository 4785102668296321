package group

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// These tests cover a master below its minimum, which keeps the progress of consumers aside.

// awaitAside waits until the only running broker takes the progress of consumers.
func (f *fixture) awaitAside(b *dev.Server) {
	f.T.Helper()
	f.awaitOutput("status", `cannot take sends: .*the SyncStateSet is \[\d\]`)
	f.until("the master grants a lock", func() bool { return f.tryLock(b.Addr, "one") })
}

func (f *fixture) commit(b *dev.Server, offset int64) {
	f.T.Helper()
	f.OK(b.Addr, code.UpdateConsumerOffset, testcluster.Commit("c", "T", 0, offset), nil)
}

// offset returns a group's offset in queue 0 of topic T, or -1.
func (f *fixture) offset(b *dev.Server, group string) int64 {
	var h header.QueryConsumerOffsetResponse
	r, err := f.Call(b.Addr, code.QueryConsumerOffset,
		&header.QueryConsumerOffsetRequest{ConsumerGroup: group, Topic: "T"}, nil)
	if err != nil || r.Decode(&h) != nil {
		return -1
	}
	return h.Offset
}

// pop takes up to n messages of topic T. It returns no messages if the broker refuses.
func (f *fixture) pop(b *dev.Server, n int32, invisible time.Duration) (texts []string, receipt string) {
	f.T.Helper()
	r, err := f.Call(b.Addr, code.PopMessage, &header.PopMessageRequest{
		ConsumerGroup: "poppers", Topic: "T", MaxMsgNums: n, InvisibleTime: invisible.Milliseconds(),
		BornTime: time.Now().UnixMilli(), ExpType: "TAG", Exp: "*",
	}, nil)
	if err != nil {
		return nil, ""
	}
	var h header.PopMessageResponse
	check.NoError(f.T, r.Decode(&h))
	receipt = fmt.Sprintf("0 %d %d %d 0 %s 0", h.PopTime, h.InvisibleTime, h.ReviveQid, dev.Group)
	return testcluster.Texts(f.T, r), receipt
}

func TestProgressBelowMinimumSurvives(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startLenient(t, 3, nil)
		f.mustAdmin("updateSubGroup -g c -b " + f.AwaitMaster(""))
		survivor, killed, sent := f.outage(true)
		f.awaitAside(survivor)
		got, receipt := f.pop(survivor, 10, 3*time.Second)
		if !slices.Equal(got, sent) {
			t.Fatalf("popped %q", got)
		}
		for offset := range int64(9) {
			f.OK(survivor.Addr, code.AckMessage, &header.AckMessageRequest{
				ConsumerGroup: "poppers", Topic: "T", Offset: offset, ExtraInfo: fmt.Sprint(receipt, " ", offset),
			}, nil)
		}
		f.commit(survivor, 7)
		if out, ok := f.mqadmin("updateTopic -t Refused -b " + survivor.Addr); ok {
			t.Errorf("a topic was created below the minimum: %s", out)
		}

		f.Restart(killed[0])
		f.put(survivor, "back")
		next := killed[0]
		f.elect(next)
		f.until("the new master has the offset", func() bool { return f.offset(next, "c") == 7 })
		// All leases end together, so a lost ack would bring its message back no later than the last one.
		var again []string
		f.until("the message without an ack returns", func() bool {
			got, _ := f.pop(next, 32, time.Minute)
			again = append(again, got...)
			return slices.Contains(again, "9") && slices.Contains(again, "back")
		})
		if len(again) != 2 {
			t.Errorf("popped %q after the switch", again)
		}
		if all := f.OK(next.Addr, code.GetAllTopicConfig, nil, nil).Body; strings.Contains(string(all), "Refused") {
			t.Error("the refused topic exists")
		}
	})
}

func TestMessagesDueBelowMinimumArriveOnce(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startLenient(t, 3, map[string]string{"messageDelayLevel": "5s"})
		master, others := f.roles()
		f.makeTopic(master.Addr, "T")
		schedule := func(text, key, value string) {
			f.OK(master.Addr, code.SendMessage, testcluster.Send("T", 0, key, value), []byte(text))
		}
		scheduleBoth := func(suffix string, due time.Time) {
			schedule("delayed"+suffix, "DELAY", "1")
			schedule("timer"+suffix, "TIMER_DELIVER_MS", strconv.FormatInt(due.UnixMilli(), 10))
		}
		due := time.Now().Add(5 * time.Second)
		scheduleBoth("", due)
		f.Crash(others...)
		f.awaitAside(master)
		before := f.Logged.Len()
		for end := due.Add(1500 * time.Millisecond); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			if got := f.texts(master.Addr, "T", 0); len(got) > 0 {
				t.Fatalf("%q were delivered below the minimum", got)
			}
		}
		if lines := f.Logged.All()[before:]; len(lines) > 10 {
			t.Errorf("%d warnings while messages were due, the last of them %v", len(lines), lines[len(lines)-1])
		}
		check.NoError(t, f.Context().Err())

		f.Restart(others...)
		f.until("the messages are delivered", func() bool { return len(f.texts(master.Addr, "T", 0)) >= 2 })
		f.healthy(3)
		f.elect(others[0])
		master = others[0]
		f.put(master, "switched")
		scheduleBoth(" last", time.Now().Add(time.Second)) // A repetition would come before these.
		var got []string
		f.until("the last messages are delivered", func() bool {
			got = f.texts(master.Addr, "T", 0)
			return slices.Contains(got, "delayed last") && slices.Contains(got, "timer last")
		})
		if slices.Sort(got); !slices.Equal(got,
			[]string{"delayed", "delayed last", "switched", "timer", "timer last"}) {
			t.Errorf("delivered %q", got)
		}
	})
}

func TestEmptyReplicaJoinsMasterBelowMinimum(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startLenient(t, 3, map[string]string{
			"mappedFileSizeCommitLog": "262144", "fileReservedTime": "0", "diskMaxUsedSpaceRatio": "100",
			"diskSpaceCleanForciblyRatio": "100", "diskSpaceWarningLevelRatio": "100",
		})
		master, others := f.roles()
		f.mustAdmin("updateSubGroup -g c -b " + master.Addr)
		for i := range 200 {
			f.put(master, fmt.Sprint(i, strings.Repeat("x", 4000)))
		}
		f.until("the beginning of the log expires", func() bool {
			var first header.GetMinOffsetResponse
			f.OK(master.Addr, code.DeleteExpiredCommitLog, nil, nil)
			h := &header.GetMinOffsetRequest{Topic: "T"}
			check.NoError(t, f.OK(master.Addr, code.GetMinOffset, h, nil).Decode(&first))
			return first.Offset > 0
		})
		f.Crash(others...)
		f.awaitAside(master)
		f.commit(master, 199)

		joiner := others[0]
		f.Wipe(joiner)
		f.Restart(joiner)
		f.put(master, "joined")
		f.elect(joiner)
		f.until("the new master has the offset", func() bool { return f.offset(joiner, "c") == 199 })
		f.put(joiner, "switched")
		if got := f.textsFrom(joiner.Addr, "T", 0, 200); !slices.Equal(got, []string{"joined", "switched"}) {
			t.Errorf("the queue ends with %q", got)
		}
	})
}

// One of a pair is elected again after election.Grace. One of three would wait for another.
func TestMasterRestartsBelowMinimum(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startLenient(t, 2, map[string]string{"minInSyncReplicas": "2"})
		f.mustAdmin("updateSubGroup -g c -b " + f.AwaitMaster(""))
		survivor, killed, sent := f.outage(true)
		f.awaitAside(survivor)
		f.commit(survivor, 7)
		f.Crash(survivor)
		f.Restart(survivor)
		f.awaitAside(survivor)
		if got := f.texts(survivor.Addr, "T", 0); !slices.Equal(got, sent) {
			t.Errorf("messages after the restart: %q", got)
		}
		if got := f.offset(survivor, "c"); got != 7 {
			t.Errorf("offset %d after the restart", got)
		}
		e, ok := errors.AsType[*code.Error](f.send(survivor.Addr, "T", 0, "refused"))
		if !ok || e.Code != code.ServiceNotAvailable {
			t.Errorf("a send below the minimum: %v", e)
		}
		f.Restart(killed...)
		f.put(survivor, "back")
		f.elect(killed[0])
		if got := f.texts(killed[0].Addr, "T", 0); !slices.Equal(got, append(sent, "back")) {
			t.Errorf("messages after the switch: %q", got)
		}
		f.until("the offset is in the log", func() bool { return f.offset(killed[0], "c") == 7 })
	})
}

func TestMasterBelowMinimumNeedsControllersForLocks(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startLenient(t, 3, nil)
		survivor, _, _ := f.outage(true)
		f.awaitAside(survivor)
		for _, m := range f.Quorum {
			f.Shutdown(m)
		}
		check.Within(t, 10*time.Second, "the master grants no locks", func() bool {
			return !f.tryLock(survivor.Addr, "one")
		})
		check.NoError(t, f.Context().Err())
	})
}

// startLenient is startFixed with brokers that grant locks below the minimum too.
func startLenient(t *testing.T, n int, keys map[string]string) *fixture {
	return startFixed(t, n, testcluster.Merge(keys, map[string]string{"lockInStrictMode": "false"}))
}

package controller

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// The check comes before an election timeout, so a leader that is gone by then has handed over.
func TestALeaderWhoseDiskHangsHandsOverBeforeItRelievesAMaster(t *testing.T) {
	for name, c := range map[string]struct{ isNew, hangs, stays bool }{
		"a hung disk":    {false, true, false},
		"a healthy disk": {false, false, true},
		"a new leader":   {true, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				all := quorum(t, 3, withoutNotices)
				lead := leaderOf(t, all)
				time.Sleep(10 * time.Second) // The first entries of the quorum are written.
				if c.isNew {
					lead.node.post(func() { lead.node.ledAt = lead.node.now })
				}
				if c.hangs {
					lead.hangFiles()
					lead.hangLog()
				}
				lead.meetSickMaster(three(t))
				time.Sleep(2 * probeTime)
				for _, f := range all {
					id, named := f.node.Self.ID, f.Status().Leader.ID
					check.Equal(t, id+" names the first leader", named == lead.node.Self.ID, c.stays)
					check.Equal(t, id+" knows a leader", named != "", c.stays || f != lead)
				}
			})
		})
	}
}

func TestAReliefGoesOnWhenTheTransferFails(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		all := quorum(t, 3, withoutNotices)
		lead := leaderOf(t, all)
		time.Sleep(10 * time.Second)
		others := slices.DeleteFunc(slices.Clone(all), func(f *fixture) bool { return f == lead })
		successor := slices.MinFunc(others, func(a, b *fixture) int { return cmp.Compare(a.node.id, b.node.id) })
		successor.hangLog()
		lead.hangFiles() // Only its trial write is late.
		lead.mu.Lock()
		lead.failed[testGroup] = failures{[]int64{3}, 0, time.Now()}
		lead.mu.Unlock()
		lead.meetSickMaster(three(t))
		time.Sleep(electionTicks*raftTick + 4*probeTime)
		check.Equal(t, "the epoch after the relief", lead.groupOf(testGroup).MasterEpoch, 2)
		lead.mu.Lock()
		defer lead.mu.Unlock()
		check.Equal(t, "the recess after refused attempts", lead.relieved[testGroup].Duration, firstRecess)
		check.Equal(t, "the masters that have failed in a row", fmt.Sprint(lead.failed[testGroup].masters), "[3 1]")
	})
}

// A master refuses sends from the request on, so the trial write would lengthen their pause.
func TestTheTrialWritePrecedesTheRequestToHandOver(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		master := check.Must(networkOf(t).Listen("127.0.0.1:0"))
		state := three(t)
		state.Group(testGroup).Replicas[1] = Replica{Addr: master.Addr().String(), Inherits: true}
		f := alone(t, state, withoutNotices)
		f.hangFiles()
		f.meetSickMaster(state)
		began := time.Now()
		check.NoError(t, check.Must(master.Accept()).Close())
		check.NoError(t, master.Close())
		check.Equal(t, "the request has waited for the write", time.Since(began) > probeTime/2, true)
	})
}

// hangFiles and hangLog make accesses wait until the test ends.
func (f *fixture) hangFiles() {
	f.fs.(*vfs.Mem).Inject(func(vfs.Op, string, int64, int64) error { <-f.t.Context().Done(); return nil })
}

func (f *fixture) hangLog() {
	f.node.post(func() { f.store.file.Fault = func(vfs.Op) error { <-f.t.Context().Done(); return nil } })
}

// meetSickMaster shows a group with a sick master to this controller alone, and returns when its relief has begun.
func (f *fixture) meetSickMaster(state *State) {
	f.node.post(func() { // The node's loop reads the state without the lock.
		f.node.mu.Lock()
		defer f.node.mu.Unlock()
		f.node.state.groups = state.groups
	})
	check.Eventually(f.t, "the relief begins", func() bool {
		for id := int64(1); id <= 3; id++ {
			f.observe(&Heartbeat{Broker: Broker{testGroup, id}, Vitals: &Vitals{Epoch: 1, Sick: id == 1}, Link: id})
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		return len(f.relieved) > 0
	})
}

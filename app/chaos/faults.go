package chaos

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

// fault is one way to break a cluster.
type fault struct {
	name        string
	description string
	inject      injectFunc
	kind        clusterKind
	halts       bool // No send can succeed before the repair, so the gap is measured from there.
	lengthy     bool // It takes many steps on a healthy cluster and is never the second of a pair.
}

// injectFunc injects a fault. The caller must run the repair, after an error too.
type injectFunc func(ctx context.Context, c *cluster) (repairFunc, error)

type repairFunc func() error

func noRepair() error { return nil }

var faults = []fault{
	{name: "kill-master", description: "kill -9 of the master",
		inject: kill(master)},
	{name: "stop-master", description: "SIGSTOP of the master",
		inject: suspend(master)},
	{name: "end-master", description: "SIGTERM of the master",
		inject: apply(master, (*process).terminate, (*process).start)},
	{name: "switch", description: "planned switch to another replica (electMaster)",
		inject: switchMaster},
	{name: "kill-replica", description: "kill -9 of a replica",
		inject: kill(replica)},
	{name: "stop-replica", description: "SIGSTOP of a replica",
		inject: suspend(replica)},
	{name: "kill-leader", description: "kill -9 of the leading controller",
		inject: kill(leader)},
	{name: "stop-leader", description: "SIGSTOP of the leading controller",
		inject: suspend(leader)},
	{name: "grow-quorum", description: "the quorum grows from one to three, and each member is killed",
		inject: growQuorum, lengthy: true},
	{name: "clock-ahead", description: "the master's clock steps 5 s ahead, and back",
		inject: stepClock(master, 5*time.Second)},
	{name: "clock-behind", description: "the master's clock steps an hour back, and ahead again",
		inject: stepClock(master, -time.Hour)},
	{name: "clock-leader", description: "the leading controller's clock steps an hour ahead, and back",
		inject: stepClock(leader, time.Hour)},
	{name: "queue-sync", description: "one sync of a ConsumeQueue of the master fails and loses a write",
		inject: onProcess(master, failQueueSync), lengthy: true},
	{name: "clock-failover", description: "the master's clock steps 5 s ahead, and the master is killed",
		inject: combine(stepClock(master, 5*time.Second), kill(master))},
	{name: "kill-both", description: "kill -9 of the master and the leading controller",
		inject: combine(kill(master), kill(leader))},
	{name: "kill-names", description: "kill -9 of the name server",
		inject: kill(nameServer)},
	{name: "stop-names", description: "SIGSTOP of the name server",
		inject: suspend(nameServer)},
	{name: "move-master", description: "the master is killed and starts at another address",
		inject: apply(master, (*process).move, (*process).start)},
	{name: "move-replica", description: "a replica is killed and starts at another address",
		inject: apply(replica, (*process).move, (*process).start)},
	{name: "twin", description: "a second broker runs with a copy of a replica's files",
		inject: onProcess(replica, startClone)},
	{name: "old-copy", description: "a replica starts with an older copy of its disk",
		inject: onProcess(replica, restoreOldCopy)},
	{name: "empty-replica", description: "a replica loses its disk",
		inject: apply(replica, (*process).kill, (*process).restartEmpty)},
	{name: "rolling", description: "every broker is restarted, one after the other",
		inject: rollingRestart},
	{name: "stutter", description: "the master runs for a third of the time",
		inject: onProcess(master, stutter)},
	{name: "descriptors", description: "the master gets no more descriptors",
		inject: onProcess(master, limitDescriptors)},
	{name: "descriptors-replica", description: "a replica gets no more descriptors",
		inject: onProcess(replica, limitDescriptors)},
	{name: "descriptors-leader", description: "the leading controller gets no more descriptors",
		inject: onProcess(leader, limitDescriptors)},
	{name: "memory", description: "the master gets no more memory",
		inject: onProcess(master, limitMemory)},
	{name: "damage", description: "a bit of a replica's log is flipped while it is down",
		inject: apply(replica, (*process).restartDamaged, (*process).restartEmpty)},
	{name: "slow-disk", description: "each write and sync of the master's disk takes 20 ms more",
		inject: degradeDisk(master, diskSlow)},
	{name: "slow-copy", description: "each write and sync of a replica's disk takes 20 ms more",
		inject: degradeDisk(replica, diskSlow)},
	{name: "hung-disk", description: "each write and sync of the master's disk hangs",
		inject: degradeDisk(master, diskHung)},
	{name: "hung-copy", description: "each write and sync of a replica's disk hangs",
		inject: degradeDisk(replica, diskHung)},
	{name: "broken-disk", description: "each write and sync of the master's disk fails",
		inject: degradeDisk(master, diskBroken)},
	{name: "broken-copy", description: "each write and sync of a replica's disk fails",
		inject: degradeDisk(replica, diskBroken)},
	{name: "stall-hosts", description: "the hosts of all brokers stand still for 2 s",
		inject: stallBrokers(signalHost(syscall.SIGSTOP), signalHost(syscall.SIGCONT)), halts: true, lengthy: true},
	{name: "stall-disks", description: "the disks of all brokers hang for 2 s",
		inject: stallBrokers(diskIn(diskHung), diskIn(diskHealthy)), halts: true, lengthy: true},
	{name: "kill-two", description: "kill -9 of the master and a replica",
		inject: combine(kill(replica), kill(master)), halts: true},
	{name: "kill-quorum", description: "kill -9 of the master and two controllers",
		inject: combine(kill(master), kill(leader), kill(anyController)), halts: true},

	{name: "full-disk", description: "the master's disk is full",
		inject: fillDisk(master), kind: smallDisks},
	{name: "full-copy", description: "a replica's disk is full",
		inject: fillDisk(replica), kind: smallDisks},
	{name: "full-start", description: "a replica starts on a full disk",
		inject: apply(replica, (*process).restartFull, (*process).freeSpace), kind: smallDisks},
	{name: "full-leader", description: "the leading controller's disk is full",
		inject: fillDisk(leader), kind: smallDisks},
	{name: "full-both", description: "the leading controller's disk is full, and the master is killed",
		inject: combine(fillDisk(leader), kill(master)), kind: smallDisks},
	{name: "full-disks", description: "the disks of all brokers are full",
		inject: fillBrokerDisks, kind: smallDisks, halts: true},

	{name: "kept-failover", description: "slips and deletions beside a kept backlog; the master is killed",
		inject: kill(master), kind: keptTopics},
	{name: "kept-copy", description: "slips and deletions beside a kept backlog; a replica is emptied",
		inject: apply(replica, (*process).kill, (*process).restartEmpty), kind: keptTopics},

	{name: "cut-master", description: "the master is cut off from replicas and controllers",
		inject: onProcess(master, isolate), kind: simulatedNetwork},
	{name: "mute-master", description: "replicas and controllers do not hear the master",
		inject: onProcess(master, cutOutgoing), kind: simulatedNetwork},
	{name: "cut-replicas", description: "the master is cut off from its replicas",
		inject: onProcess(master, cutFromBrokers), kind: simulatedNetwork},
	{name: "cut-quorum", description: "the master is cut off from the controllers",
		inject: onProcess(master, cutFromControllers), kind: simulatedNetwork},
	{name: "cut-replica", description: "a replica is cut off from all servers",
		inject: onProcess(replica, isolate), kind: simulatedNetwork},
	{name: "cut-leader", description: "the leading controller is cut off from all servers",
		inject: onProcess(leader, isolate), kind: simulatedNetwork},
	{name: "split-quorum", description: "no controller reaches another",
		inject: splitQuorum, kind: simulatedNetwork},
	{name: "bridge", description: "only one replica reaches both the master and the others",
		inject: onProcess(master, leaveBridge), kind: simulatedNetwork},
	{name: "ring", description: "every server reaches its neighbours only",
		inject: leaveRing, kind: simulatedNetwork, halts: true},
	{name: "slow", description: "every message between servers takes 20 ms more",
		inject: addLatency(latency{delay: 20 * time.Millisecond, oneIn: 1}), kind: simulatedNetwork},
	{name: "lossy", description: "one in 50 messages between servers takes 200 ms more",
		inject: addLatency(latency{delay: 200 * time.Millisecond, oneIn: 50}), kind: simulatedNetwork},
	{name: "reset", description: "all connections are reset",
		inject: resetConnections, kind: simulatedNetwork},
}

// onProcess injects a fault into the process that has a role.
func onProcess(target selector, inject func(context.Context, *cluster, *process) (repairFunc, error)) injectFunc {
	return func(ctx context.Context, c *cluster) (repairFunc, error) {
		p, err := target(ctx, c)
		if err != nil {
			return noRepair, err
		}
		return inject(ctx, c, p)
	}
}

// apply makes a fault of an operation on a process and its inverse.
func apply(target selector, do, undo func(*process) error) injectFunc {
	return onProcess(target, func(_ context.Context, _ *cluster, p *process) (repairFunc, error) {
		return func() error { return undo(p) }, do(p)
	})
}

// combine injects several faults and repairs them in reverse order.
func combine(parts ...injectFunc) injectFunc {
	return func(ctx context.Context, c *cluster) (repairFunc, error) {
		repairs := make([]repairFunc, len(parts))
		errs := make([]error, len(parts))
		for i, inject := range parts {
			repairs[i], errs[i] = inject(ctx, c)
		}
		return func() (err error) {
			for _, repair := range slices.Backward(repairs) {
				err = errors.Join(err, repair())
			}
			return err
		}, errors.Join(errs...)
	}
}

// followedBy adds a second fault shortly after f. The second one may fail to find its target.
func (f fault) followedBy(second fault) fault {
	const maxDelay, timeout = 300 * time.Millisecond, 5 * time.Second
	f.halts = true
	f.description += ", then " + second.name
	f.inject = combine(f.inject, func(ctx context.Context, c *cluster) (repairFunc, error) {
		clock.Pause(ctx, rand.N(maxDelay))
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		repair, _ := second.inject(ctx, c)
		return repair, nil
	})
	return f
}

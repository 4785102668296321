package clustersim

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// This file holds the checks of a run on small disks.

const (
	// rejoinTime is how long after a fault a replica may be out of sync, or have a full disk.
	rejoinTime = 15 * time.Second
	// overflowTime is how long a disk may be too full. Open segments take space after deletion.
	overflowTime = time.Second
)

var followedTopics = []string{mainTopic, dedupTopic, popTopic, bulkTopic}

// stored is a message in a queue.
type stored struct {
	body     string
	position int64
}

// disturb notes that a fault lasts for d.
func (s *sim) disturb(d time.Duration) {
	s.disturbedUntil.Store(max(s.disturbedUntil.Load(), time.Now().Add(d).UnixNano()))
}

// calm reports whether no fault has disturbed the cluster during the last d.
func (s *sim) calm(d time.Duration) bool {
	return time.Since(time.Unix(0, s.disturbedUntil.Load())) > d
}

// watchDisksLocked requires all replicas to be in sync and to have room, unless a fault is recent.
func (s *sim) watchDisksLocked() {
	s.judgeFlipsLocked()
	s.judgeDeletionsLocked()
	for _, b := range s.brokers {
		used := b.disk.percentUsed()
		if used <= fullPercent {
			b.hadRoom = time.Now()
		}
		if !s.load.filled.Load() || !s.calm(rejoinTime) || s.ended {
			continue
		}
		if s.flippedLocked(b) && time.Since(b.process.started) < startRepairWait+restartDelay {
			continue // Its start may be waiting for a repair.
		}
		s.expectLocked(retentionGoesOn, time.Since(b.hadRoom) < overflowTime,
			"the disk of %s is %d %% full at %s", b, used, s.stamp(time.Now()))
		if inSync := slices.Contains(s.view.set, b); !inSync || b.disk.size < slices.Max(s.retention.disks) {
			s.expectLocked(smallReplicaFollows, inSync,
				"%s is out of sync at %s with a disk that is %d %% full", b, s.stamp(time.Now()), used)
		}
	}
}

// judgeDeletionsLocked notes the messages that forced retention has reached before their delay level
// was over, or before their send was repeated. They pin nothing, so they go as unread messages of the
// same age do.
func (s *sim) judgeDeletionsLocked() {
	start := int64(0)
	for _, b := range s.brokers {
		start = max(start, b.disk.start())
	}
	for _, m := range s.acks {
		if m.kind == delayed && !s.retention.cold && m.position < start && time.Since(m.end) < m.delay+overflowTime {
			m.overtaken = true
		}
	}
	start = cmp.Or(s.view.lastMaster, s.brokers[0]).disk.start()
	for _, m := range s.followed[dedupTopic] {
		if m.position < start && !slices.ContainsFunc(s.followed[dedupTopic], func(other stored) bool {
			return other.body == m.body && other != m
		}) {
			s.forgottenKeys[m.body] = true
		}
	}
}

// checkRoomLocked checks the answer to a send. Only an outage of the bucket may fill the disks. Sends
// also leave the last room to copies that wait for a repair, or for followers that are out of reach.
func (s *sim) checkRoomLocked(m *sent) {
	held := strings.Contains(m.remark, "last room") && (len(s.flips) > 0 || !s.calm(0))
	for _, f := range s.flips { // The oldest segment stays for a while if nobody can repair its record.
		start := f.replica.disk.start()
		held = held || f.mayBeLost && f.replica == s.view.lastMaster && f.position-f.position%segmentSize == start
	}
	if !held && s.load.filled.Load() && time.Since(s.bucket.outageEnds) > drainTime {
		s.expectLocked(loadIsNotRefused, !m.refusedForSpace(),
			"%s is refused at %s: %s", m.body, s.stamp(m.end), m.remark)
	}
}

// follow reads the queues before retention deletes them. What it has read stands for the final log.
func (w *worker) follow() {
	addr := w.target()
	for _, topic := range followedTopics {
		if w.followQueue(w.client, addr, topic) != nil {
			return // The next round continues.
		}
	}
}

func (s *sim) followQueue(c *client, addr, topic string) error {
	for {
		var from int64
		s.locked(func() { from = int64(len(s.followed[topic])) })
		records, next, err := c.pull(addr, topic, from, 0)
		if len(records) == 0 && next > from {
			return fmt.Errorf("the offsets %d to %d of %s were deleted before they could be read", from, next, topic)
		}
		if len(records) == 0 {
			return err
		}
		s.locked(func() {
			for _, r := range records {
				if r.QueueOffset() == int64(len(s.followed[topic])) {
					s.followed[topic] = append(s.followed[topic], stored{s.receivedLocked(r), r.PhyOffset()})
				}
			}
		})
	}
}

// followedLog is readLog for a log whose beginning has been deleted.
func (s *sim) followedLog() (finalLog, error) {
	final := newFinalLog()
	for _, topic := range followedTopics {
		if err := s.followQueue(s.operator, s.master().addr, topic); err != nil {
			return final, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for topic, queue := range s.followed {
		for _, m := range queue {
			final.add(topic, m.body)
		}
	}
	for _, m := range s.sends {
		if final.timers[m.body] = 1; s.disturbedUntil.Load() > 0 && m.end.After(s.faultsBegan) {
			final.timers[m.body] = math.MaxInt // A replica may have repeated the send.
		}
	}
	return final, nil
}

// checkRetained checks that each replica serves what the follower has read, as far as retention has
// left it. With cold storage that is everything.
func (s *sim) checkRetained() {
	time.Sleep(time.Second)
	for _, b := range without(s.brokers, s.excluded...) {
		for _, topic := range followedTopics {
			s.checkRetainedQueue(b, topic)
		}
		records, _, err := s.operator.pull(b.addr, deletedTopic, 0, 0)
		s.locked(func() {
			if s.recreated && err == nil {
				s.expectLocked(deletionReleases, len(records) == 0,
					"%s serves %d messages in the new topic", b, len(records))
			}
		})
	}
}

// leftOutLocked reports whether cold storage may lack a message: its object was destroyed, or its
// record was damaged and had no replica to repair it.
func (s *sim) leftOutLocked(m stored) bool {
	f := s.flips[m.body]
	return s.destroyedLocked(m.position) || s.retention.cold && f != nil && f.mayBeLost && f.position == m.position
}

func (s *sim) checkRetainedQueue(b *server, topic string) {
	var queue []stored
	s.locked(func() { queue = s.followed[topic] })
	deadline := time.Now().Add(recoveryTime) // A new replica restores its queues in the background.
	for at := int64(0); at < int64(len(queue)); {
		records, next, err := s.operator.pull(b.addr, topic, at, 0)
		s.mu.Lock()
		for _, r := range records {
			for at < min(r.QueueOffset(), int64(len(queue))) && s.leftOutLocked(queue[at]) {
				at++
			}
			if got := (stored{s.receivedLocked(r), r.PhyOffset()}); at < int64(len(queue)) && got != queue[at] {
				s.failLocked(logsDiffer, "%s serves %v at offset %d of %s, and %v was read there",
					b, got, at, topic, queue[at])
			}
			at++
		}
		gone := len(records) == 0 && (s.leftOutLocked(queue[at]) ||
			!s.retention.cold && next > at && queue[at].position < b.disk.start())
		s.mu.Unlock()
		switch {
		case len(records) > 0:
		case gone && s.retention.cold:
			at++
		case gone:
			at = next
		case time.Now().Before(deadline):
			time.Sleep(time.Second)
		default:
			s.fail(unreadable, "%s does not serve %v at offset %d of %s: %v", b, queue[at], at, topic, err)
			return
		}
	}
	s.locked(func() {
		if s.retention.cold && b.disk.start() > 0 {
			s.exerciseLocked(coldIsReadable)
		}
	})
}

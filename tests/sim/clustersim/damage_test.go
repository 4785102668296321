package clustersim

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/commitlog"
)

// flip is a bit that has changed in the body of a record on one replica.
type flip struct {
	replica  *server
	position int64
	// mayBeLost is set once the SyncStateSet has had no other member, which could repair the record.
	mayBeLost bool
}

func (s *sim) flipFault() {
	b := pick(s.rng, s.master(), s.master(), s.anyBroker())
	s.flipOne(b, pick(s.rng, longTimers, longTimers, longTimers, longTransactions, longDelays, "pop"))
}

// flipOne damages the record of a message that a service has yet to copy, if possible of that flow.
func (s *sim) flipOne(b *server, flow string) {
	var all, ofFlow []*workload.Message
	s.work.Inspect(func(h *workload.History) {
		for _, l := range h.FlowLogs {
			waiting := filter(l.Messages,
				func(m *workload.Message) bool { return s.flips[m.Name()] == nil && waits(m) })
			all = append(all, waiting...)
			if l.Name == flow {
				ofFlow = waiting
			}
		}
	})
	if len(ofFlow) > 0 {
		all = ofFlow
	}
	if len(all) == 0 {
		return
	}
	s.flipMessage(b, pick(s.rng, all[0], pick(s.rng, all...)))
}

// flipMessage damages the newest record of a message.
func (s *sim) flipMessage(b *server, target *workload.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := *s.describe(target, workload.Send{})
	// A record that is not on every disk yet is no replica's to repair.
	if m.Position = b.disk.lastRecordOf(m.name); m.Position < 0 ||
		slices.ContainsFunc(s.brokers, func(v *server) bool { return !v.disk.stores(&m) }) {
		return
	}
	s.eventLocked("flip a bit of %s at offset %d on %s", m.name, m.Position, b)
	b.disk.flip(&m, s.rng.IntN(8*m.size))
	s.flips[m.name] = &flip{replica: b, position: m.Position}
	s.exerciseLocked(damageIsRepaired)
	s.judgeFlipsLocked()
}

// waits reports whether a service holds an acknowledged message for a later copy.
func waits(m *workload.Message) bool {
	if _, ok := m.Acknowledgement(); !ok || m.Flow.Topic == deletedTopic {
		return false
	}
	return time.Now().Before(m.Due()) || m.Flow.Name == "pop" && len(m.Deliveries) == 1 && !m.Deliveries[0].Consumed
}

func (s *sim) judgeFlipsLocked() {
	for _, f := range s.flips {
		others := filter(without(s.view.set, f.replica), (*server).running)
		f.mayBeLost = f.mayBeLost || len(others) == 0
	}
}

// stopsAtFlip reports whether a single broker has stopped as the manual says, because its recovery has met a
// record that a fault has damaged.
func (s *sim) stopsAtFlip(err error) (stops bool) {
	damage, ok := errors.AsType[*commitlog.DamageError](err)
	if !ok || s.replicas > 1 {
		return false
	}
	s.locked(func() {
		for _, f := range s.flips {
			stops = stops || f.position == damage.Offset
		}
	})
	return stops
}

// acceptDamage does what `castor store accept-loss` does.
func (s *sim) acceptDamage(p *process, keys *conf.Broker) error {
	s.event("the operator gives up the damaged records of %s", p.server)
	cfg, err := broker.StoreConfig(keys)
	must(err)
	if cfg.AcceptLoss = true; keys.ColdStorePath != "" {
		cfg.Cold.Open = func() (objstore.Store, error) { return s.bucket.Mem, nil }
	}
	st, err := store.Open(cfg, p.fs, &p.clock, p.log)
	if err != nil {
		return err
	}
	return st.Close()
}

// lastRecordOf returns the offset of the newest record of a message, or -1.
func (d *disk) lastRecordOf(name string) int64 {
	for _, base := range slices.Backward(d.segments()) {
		data, _ := d.mem.ReadFile(d.segment(base)) // Retention may just have deleted it.
		found := int64(-1)
		var record message.View
		for at := 0; record.Parse(data[at:]) == nil; at += record.Size() {
			if workload.NameOf(record.Body()) == name {
				found = base + int64(at)
			}
		}
		if found >= 0 {
			return found
		}
	}
	return -1
}

// flip inverts one bit in the padding of the record at m.Position, as a failing medium would.
func (d *disk) flip(m *sent, bit int) {
	path := d.segment(m.Position)
	data, err := d.mem.ReadFile(path)
	if err != nil { // Retention has just deleted it.
		return
	}
	start := m.Position % segmentSize
	at := start + int64(bytes.Index(data[start:], []byte(m.name+" "))+len(m.name)+1+bit/8)
	d.overwrite(path, at, []byte{data[at] ^ 1<<(bit%8)})
}

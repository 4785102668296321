package clustersim

import (
	"net/netip"
	"slices"
	"time"

	"go.uber.org/zap/zapcore"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/base/event"
)

// eventCore passes the log entries of one process that have an event id to the oracle. It passes
// their fields but not their text, so no check can depend on the wording.
type eventCore struct {
	zapcore.LevelEnabler
	sim     *sim
	process *process
	context []zapcore.Field
}

func (c *eventCore) With(fields []zapcore.Field) zapcore.Core {
	child := *c
	child.context = slices.Concat(c.context, fields)
	return &child
}

func (c *eventCore) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if !c.Enabled(entry.Level) {
		return checked
	}
	return checked.AddCore(entry, c)
}

func (c *eventCore) Write(_ zapcore.Entry, fields []zapcore.Field) error {
	i := slices.IndexFunc(fields, func(f zapcore.Field) bool { return f.Key == event.Key })
	if i < 0 {
		return nil
	}
	values := zapcore.NewMapObjectEncoder()
	for _, f := range slices.Concat(c.context, fields) {
		f.AddTo(values)
	}
	c.sim.locked(func() { c.sim.noteEventLocked(c.process, event.ID(fields[i].String), values.Fields) })
	return nil
}

func (*eventCore) Sync() error { return nil }

// noteEventLocked notes what a broker tells its operator. The exemptions KeptAside and Reported hold
// only where it has done so. It panics if an event lacks a field that package event promises.
func (s *sim) noteEventLocked(p *process, id event.ID, fields map[string]any) {
	switch id {
	case event.MessageGivenUp:
		s.givenUp[fields["phyOffset"].(int64)] = p
	case event.ReplicasDiffer: // Every fault of a file must be noticed before it shows in a digest.
		s.failLocked(storesDiffer, "%s: %v", p.server, fields["parts"])
	case event.ReplicaHasLastCopy:
		from := netip.MustParseAddrPort(fields["from"].(string)).Addr()
		for _, b := range s.brokers {
			b.lastCopy = b.lastCopy || b.host == from
		}
	case event.ReplicaCopying, event.ReplicaFollowing:
		p.copying = id == event.ReplicaCopying
		p.unidentified = false
		if p.lastCopy && !p.copying { // It now gets the usual time to rejoin. A repeated refusal is not logged.
			p.lastCopy = false
			s.disturb(0)
		}
		if !s.fixed { // A deposed master that had no progress to discard has logged nothing else.
			p.endAside()
		}
	case event.MasterServing:
		p.terms = append(p.terms, since(time.Now()))
		p.endAside()
	case event.ProgressKeptAside, event.MasterAway:
		p.endAside()
		p.asides = append(p.asides, workload.Span{Begin: time.Now(), End: time.Now().Add(time.Hour)})
	case event.ProgressSettled, event.ProgressLost, event.MasterFound:
		p.endAside()
	}
}

// checkEventsLocked requires that the events agree with a group that has recovered. An exemption whose
// end is not logged would otherwise excuse the rest of the run.
func (s *sim) checkEventsLocked(replicas []*server) {
	for _, b := range replicas {
		if b.keepsAside() {
			s.failLocked(eventMissing, "%s has not logged that its consumers' progress is replicated again", b)
		}
		if b.copying {
			s.failLocked(eventMissing, "%s has not logged the end of its copy", b)
		}
	}
}

func (v *server) keepsAside() bool {
	return len(v.asides) > 0 && v.asides[len(v.asides)-1].End.After(time.Now())
}

func (v *server) endAside() {
	if v.keepsAside() {
		v.asides[len(v.asides)-1].End = time.Now()
	}
}

package alerts

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store/state"
)

const (
	// silence is the time without a report after which the time of the last one is stored. A broker that has just
	// started waits as long for reports, before it lists the stored ones.
	silence = time.Minute
	// rosterInterval is the time between two comparisons of the reports with the log.
	rosterInterval = 20 * time.Second
)

// Roster keeps the reports of mirrors and proxies in the log, so that a dead one is still missed after all brokers
// have restarted. A report is stored when its process starts, stops or falls silent. It is safe for concurrent use.
type Roster struct {
	*Processes
	Tables *state.Tables
	Level  func() format.Level
	Log    *zap.Logger
	// Began is when the broker has started.
	Began time.Time
}

// storedReport is the text of a row.
type storedReport struct {
	adminext.ProcessReport
	HeardMs int64 `json:"heardMs"`
}

// List returns the reports that this broker has received or stored.
func (r *Roster) List() []adminext.ProcessReport {
	if r.hasListened() {
		r.adopt()
	}
	return r.Processes.List()
}

// hasListened reports whether a process that runs has had the time to report to this broker.
func (r *Roster) hasListened() bool { return r.clock.Now().Sub(r.Began) >= silence }

// stored returns the reports in the log, by the names of their rows.
func (r *Roster) stored() map[string]received {
	reports := map[string]received{}
	for _, row := range r.Tables.Processes() {
		var s storedReport
		if json.Unmarshal([]byte(row.Data), &s) == nil { // Only save makes rows, and they have checksums.
			age := time.Duration(max(r.clock.NowMs()-s.HeardMs, 0)) * time.Millisecond
			reports[row.Group] = newReceived(s.ProcessReport, r.clock.Now().Add(-age))
		}
	}
	return reports
}

// adopt takes the stored reports that tell this broker something new.
func (r *Roster) adopt() {
	stored := r.stored()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		report := stored[name]
		if i := slices.IndexFunc(r.list, report.isOf); i < 0 || report.supersedes(r.list[i]) {
			r.putLocked(report)
		}
	}
}

// supersedes reports whether a report tells of a later start or stop than another, or is far newer.
func (r *received) supersedes(other received) bool {
	if r.isSameRun(other) {
		return r.at.Sub(other.at) > silence
	}
	return r.at.After(other.at)
}

// RunMaster implements journal.MasterService.
func (r *Roster) RunMaster(ctx context.Context, t *journal.Term) error {
	return t.Run(ctx, journal.Job{
		Step: func(context.Context) (time.Duration, error) { return rosterInterval, r.save(t) },
		Wake: r.changed, Log: r.Log.Warn,
		Failure: "the reports of proxies and mirrors cannot be stored, so a restart may forget a dead one; retrying",
	})
}

// save makes the log agree with the reports.
func (r *Roster) save(t *journal.Term) error {
	if r.Level() < format.Level8 {
		return nil
	}
	hasListened := r.hasListened()
	if hasListened {
		r.adopt()
	}
	var changes []state.Change
	stored := r.stored()
	for _, report := range r.current() {
		name := report.Kind + " " + report.Instance
		old, isStored := stored[name]
		delete(stored, name)
		age := r.clock.Now().Sub(report.at)
		hasFallenSilent := age >= silence && report.supersedes(old)
		hasStartedOrStopped := !report.isSameRun(old) && !old.supersedes(report)
		if isStored && !hasFallenSilent && !hasStartedOrStopped {
			continue
		}
		report.Conditions = nil
		heardMs := r.clock.NowMs() - age.Milliseconds()
		text, _ := json.Marshal(storedReport{report.ProcessReport, heardMs}) // It holds only texts and integers.
		changes = append(changes, state.ProcessPut(name, string(text)))
	}
	if hasListened {
		for _, name := range slices.Sorted(maps.Keys(stored)) {
			changes = append(changes, state.ProcessPut(name, ""))
		}
	}
	return t.CommitAll(changes)
}

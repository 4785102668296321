package account

import (
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store/state"
)

// An unclean start or election, or a restoration, may have taken the end of the log. Nobody can tell which
// messages that had, so one note reports the event until an operator dismisses it.

// uncleanReport describes the latest such event.
type uncleanReport struct {
	// Epoch is that of the latest election that was reported. It keeps a later master from reporting it again.
	Epoch  int32 `json:"epoch,omitempty"`
	Offset int64 `json:"offset"` // The log goes on here.
	TimeMs int64 `json:"timeMs"`
	Open   bool  `json:"open,omitempty"`
}

var uncleanNote = note.Table[uncleanReport]{Subject: note.Unclean, Malformed: uncleanReport{Open: true}}

// uncleanReport returns the logged report. isNew means that a later election has yet to be logged, for
// which a master needs enough replicas.
func (sv *Service) uncleanReport() (report uncleanReport, isNew bool) {
	report, _ = uncleanNote.Get(sv.Tables, Key{})
	if sv.UncleanEpoch == nil {
		return report, false
	}
	if epoch := sv.UncleanEpoch(); epoch > report.Epoch {
		return uncleanReport{Epoch: epoch, Open: true}, true
	}
	return report, false
}

// ReportUnclean returns the changes that report a torn or restored log, or a new unclean election, at a log offset.
func (sv *Service) ReportUnclean(isTorn bool, offset int64) []state.Change {
	last, isNew := sv.uncleanReport()
	if !isTorn && !isNew {
		return nil
	}
	report := uncleanReport{Epoch: last.Epoch, Offset: offset, TimeMs: sv.Clock.NowMs(), Open: true}
	return []state.Change{uncleanNote.Put(Key{}, report)}
}

// Unclean returns the report that nobody has dismissed, if there is one.
func (sv *Service) Unclean() (_ adminext.Miss, isOpen bool) {
	report, _ := sv.uncleanReport()
	skip := Skip{Begin: report.Offset, End: report.Offset + 1, Reason: adminext.Unclean, TimeMs: report.TimeMs}
	miss := missOf(everyGroup, skip)
	miss.Count = 0
	return miss, report.Open
}

// dismissUnclean ends that report.
func (e *Entry) dismissUnclean() {
	report, _ := e.service.uncleanReport()
	report.Open = false
	e.Add(uncleanNote.Put(Key{}, report))
}

package replica

import (
	"errors"
	"fmt"
)

// logs is what a replica knows of its own log and of the master's when the master has not simply told it to go on.
type logs struct {
	Min, End  int64 // own
	Confirmed int64 // own
	MasterMin int64
	MasterEnd int64
	Void      bool // The store is of no use to go on from, wherever the logs part.
	// Common is an offset up to which both can be the same at most. Above the beginnings of both logs more may have to be compared.
	Common int64
	// LossAccepted means that an election since the end of this log may have lost confirmed records.
	LossAccepted bool
}

// step is what brings a replica's log to where the master's goes on with it.
type step byte

const (
	// stepCut removes the log from Common on, and compares again.
	stepCut step = iota + 1
	// stepStartOver drops everything for a snapshot and the log from where the master's begins.
	stepStartOver
	// stepAbandon is stepStartOver for a log with confirmed records that the master lacks.
	stepAbandon
)

// errStay means that the log must stay as it is until a person has looked at it.
var errStay = errors.New("this replica stops replicating until an operator chooses between its CommitLog and the " +
	"master's")

// chooseLog returns the way out of errStay.
func chooseLog(r Role) string {
	if r.Epoch == fixedEpoch {
		return "make this slave the master to keep its log, or empty its store to accept the loss"
	}
	return "choose the log to keep with mqadmin electMaster --acceptLoss, or empty this store"
}

// align decides what happens to a log that does not go on where the master's does. It cuts only what
// was never acknowledged. A store that is to start over must also pass the guard (guard.go).
//
// The regions of the master's log [MasterMin, MasterEnd] name the cases, by where Min and End of ours lie: 1 below, 2 inside, 3 above.
func (l logs) align() (step, error) {
	step, err := l.alignWithoutLoss()
	if errors.Is(err, errStay) && l.LossAccepted {
		return stepAbandon, nil
	}
	return step, err
}

func (l logs) alignWithoutLoss() (step, error) {
	switch {
	case l.End > l.Min && l.Min > l.MasterEnd: // 3-3
		return 0, fmt.Errorf("%w: its log begins at %d, but the master's ends at %d; the master has lost its disk "+
			"or has that of another broker group", errStay, l.Min, l.MasterEnd)
	case l.Confirmed > l.MasterEnd:
		return 0, fmt.Errorf("%w: its log was acknowledged up to offset %d, but the master's ends at %d",
			errStay, l.Confirmed, l.MasterEnd)
	case l.End < l.MasterMin, l.End == l.Min, l.Void: // 1-1, or nothing to lose
		return stepStartOver, nil
	case l.Common < max(l.MasterMin, l.Min, l.Confirmed): // They part where this log cannot be cut.
		return stepStartOver, nil
	case l.Common >= l.End:
		return 0, errFrame // nothing to cut: the master's answer makes no sense
	}
	return stepCut, nil
}

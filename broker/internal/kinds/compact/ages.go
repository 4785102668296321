package compact

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/store/state"
)

// agePrecision is the reciprocal of the part of its retention that a marker may stay too long.
const agePrecision = 32

var agesNote = note.Table[ages]{Subject: note.Ages}

// ages tells how old the records of the log are at least, without a wall clock.
//
// The store time of a marker comes from one master's clock, and the present time from another's.
// Either can be wrong by any amount. So a master instead notes now and then where the log ends, and
// measures on its steady clock how long ago that was. It logs the result, and the next master goes
// on from there. The time between the last such record and the next term is not counted, so markers
// can only stay longer.
//
// Invariant: both fields rise from one sighting to the next.
type ages []sighting

// sighting says that consumers could read the log below an offset at a steady time of this term.
type sighting struct {
	Below int64 `json:"below"`
	Ms    int64 `json:"ms"` // In the note it is relative to the time of writing.
}

// loadAges returns the ages that the last master has logged. Without a valid note all records are
// new.
func loadAges(tables *state.Tables, nowMs int64) (a ages) {
	a, _ = agesNote.Get(tables, note.Key{})
	return a.shifted(nowMs)
}

func (a ages) change(nowMs int64) state.Change { return agesNote.Put(note.Key{}, a.shifted(-nowMs)) }

func (a ages) shifted(ms int64) ages {
	shifted := slices.Clone(a)
	for i := range shifted {
		shifted[i].Ms += ms
	}
	return shifted
}

// with adds a sighting of now. It drops those that are not needed to tell when records are keepMs
// old.
func (a ages) with(now sighting, keepMs int64) ages {
	switch n := len(a); {
	case n > 0 && now.Below <= a[n-1].Below:
	case n > 1 && now.Ms-a[n-2].Ms < keepMs/agePrecision:
		a[n-1] = now
	default:
		a = append(a, now)
	}
	for len(a) > 1 && now.Ms-a[1].Ms >= keepMs {
		a = a[1:]
	}
	return a
}

// olderThan returns a log offset below which all records are at least ageMs old.
func (a ages) olderThan(ageMs, nowMs int64) (below int64) {
	for _, s := range a {
		if nowMs-s.Ms >= ageMs {
			below = s.Below
		}
	}
	return below
}

package workload

import (
	"errors"
	"fmt"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting/body"
)

// errNothingToRead is returned by a read that could not tell whether the last write still holds.
var errNothingToRead = errors.New(
	"the test skips a check: the broker's answer does not show whether a setting has kept its last value")

// Setting is a kind of value that must stay as it was set. One client writes the versions 1, 2, 3 and
// so on. Every other version goes to slot 0, where a request that takes effect late would undo a newer
// one. The rest go to the other slots in turn, where they stay long enough to show a loss.
type Setting struct {
	Name  string
	Slots int
	Pause time.Duration // It is the mean time between two writes.
	// Write stores a version in a slot, through a replica.
	Write func(w *Workload, addr string, slot, version int) error
	// Read returns the version that a replica has in a slot, or 0 if it has none.
	Read func(w *Workload, addr string, slot int) (version int, _ error)

	topic *body.TopicConfig // If it is not nil, Create creates it.
}

func (s *Setting) slotOf(version int) int {
	if version%2 == 1 {
		return 0
	}
	return version / 2 % s.Slots
}

func (w *Workload) keepSetting(s Setting) {
	// The slot that is read was written some versions ago, so that a failover can fall in between.
	const age = 3
	for version := 1; clock.Pause(w.producing, w.about(s.Pause)); version++ {
		if version > age {
			w.read(&s, w.cfg.Target(), s.slotOf(version-age))
		}
		addr := w.cfg.Target()
		slot := Slot{s.Name, s.slotOf(version)}
		request := w.record(addr, func() error { return s.Write(w, addr, slot.Index, version) })
		w.Inspect(func(h *History) { h.Accesses[slot] = append(h.Accesses[slot], Access{request, true, version}) })
	}
}

func (w *Workload) read(s *Setting, addr string, index int) Request {
	a := Access{}
	slot := Slot{s.Name, index}
	a.Request = w.record(addr, func() (err error) {
		a.Version, err = s.Read(w, addr, index)
		return err
	})
	if a.Succeeded() {
		w.Inspect(func(h *History) { h.Accesses[slot] = append(h.Accesses[slot], a) })
	}
	return a.Request
}

// readSettings reads each slot that was written from each replica, or from the target if there are
// none. A setting that cannot be read is not known to hold, so it returns a breach for that.
func (w *Workload) readSettings(timeout time.Duration, replicas []string) []Breach {
	for _, s := range w.cfg.Settings {
		for index := range s.Slots {
			var written bool
			w.Inspect(func(h *History) { written = len(h.Accesses[Slot{s.Name, index}]) > 0 })
			for i, deadline := 0, time.Now().Add(timeout); written && i < max(1, len(replicas)); {
				addr := w.cfg.Target()
				if len(replicas) > 0 {
					addr = replicas[i]
				}
				if r := w.read(&s, addr, index); r.Err == nil || errors.Is(r.Err, errNothingToRead) {
					i++
				} else if time.Now().After(deadline) || !clock.Pause(w.running, pollPause) {
					detail := fmt.Sprintf("%v cannot be read: %v", Slot{s.Name, index}, r)
					return []Breach{{Promise: SettingHolds, Setting: s.Name, Witness: r, Detail: detail}}
				}
			}
		}
	}
	return nil
}

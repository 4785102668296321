// Package snapshot copies to a new replica what a log that does not begin at 0 no longer tells: the
// ends of expired queues, the projections and the state.
//
// The master goes on dispatching while it writes, so the three sections are of different offsets.
// They are taken in that order, which makes the state the newest. A replica cannot be master before
// its log reaches the offset of the state, and has by then replayed whatever the other two lack.
//
// A replica reads all of a snapshot with Check before it drops anything, so a damaged snapshot
// changes nothing. Package recovery makes the installation itself safe against a crash.
//
// Format: docs/internals/format/snapshot.md.
package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/castor-mq/castor/store/internal/derived"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// A snapshot is what a log that does not begin at 0 no longer tells:
//
//	8      magic
//	8      base: where the log begins that goes with it
//	entry  one queue that has no message in that log but goes on counting, as often as there are such
//	2      0
//	4      CRC-32C of everything before it
//	rest   the state (package state) as of an offset at or above base
//
// An entry is the length of the topic u16, the topic, the queue id i32, the offset that it goes on
// at i64 and the unit of its last message. All integers are big-endian. Queues that have a message
// in the log start at the offset that the first one says.
const snapshotMagic = "castorsn"

// presetEvery is how many queues are kept in memory before they are written.
const presetEvery = 1000

// ErrUnusable means that what should be a snapshot is none, or is damaged.
var ErrUnusable = errors.New("store: the snapshot from the master or a backup is unusable, and is not installed")

// Write writes the snapshot for a log that begins at base, and returns the offset of its state.
func Write(w io.Writer, files *derived.Files, base int64) (applied int64, err error) {
	out := newWriter(w, base)
	for _, q := range files.Queues.All() {
		top, last, expired, err := q.Expired(base)
		if err != nil {
			return 0, err
		}
		if !expired {
			continue
		}
		if last.Size <= 0 || last.Filler() || last.Phy >= base { // The unit is unknown, but must not be empty.
			last = units.Unknown
			last.Phy = min(last.Phy, base-1)
		}
		out.queue(q, top, last)
	}
	out.endSection()
	if err := out.projections(files); err != nil {
		return 0, err
	}
	if err := out.w.Flush(); err != nil {
		return 0, fmt.Errorf("write the store's snapshot: %w", err)
	}
	if err := files.CommitState(); err != nil {
		return 0, err
	}
	applied, err = files.DB.Snapshot(w)
	if err == nil && applied < base {
		err = fmt.Errorf("the metadata is as of offset %d, before the start of the commit log at %d", applied, base)
	}
	return applied, err
}

// Check reads all of a snapshot, and returns its base if files can take it.
func Check(r io.Reader, files *derived.Files) (base int64, err error) {
	in, base := newReader(r)
	if base < 0 || base != files.Log.SegmentBase(base) {
		in.fail(fmt.Errorf("its commit log has an impossible start: no segment begins at %d", base))
	}
	in.queues(func(_ string, _ int32, top int64, last queue.Unit) error {
		if top < 1 || last.Phy >= base {
			return errors.New("the store stays unchanged, as a consume queue to install has an impossible offset")
		}
		return nil
	})
	if err := in.projections(files.Projections, false); err != nil {
		return 0, err
	}
	applied, err := state.CheckSnapshot(in.r)
	in.fail(err)
	if applied < base {
		in.fail(fmt.Errorf("the metadata to install is as of offset %d, before the start of the commit log at %d",
			applied, base))
	}
	return base, in.err
}

// Install durably fills emptied files from a snapshot that has passed Check, and returns the offset
// of its state. Nothing may be dispatched or saved meanwhile.
func Install(r io.Reader, files *derived.Files) (applied int64, err error) {
	in, _ := newReader(r)
	n := 0
	in.queues(func(topic string, id int32, top int64, last queue.Unit) error {
		err := files.Queues.Preset(topic, id, top, last)
		n++
		if err == nil && n%presetEvery == 0 {
			_, err = files.Queues.Flush(false, math.MaxInt64)
		}
		return err
	})
	if in.err != nil {
		return 0, in.err
	}
	if _, err := files.Queues.Flush(true, math.MaxInt64); err != nil {
		return 0, err
	}
	if err := in.projections(files.Projections, true); err != nil {
		return 0, err
	}
	return files.DB.Install(in.r)
}

// EncodeQueueEnds lists the end of every queue, in the form of a snapshot's first section.
func EncodeQueueEnds(queues *queue.Set) []byte {
	var data bytes.Buffer
	out := newWriter(&data, 0)
	for _, q := range queues.All() {
		if top := q.Max(); top > 0 {
			out.queue(q, top, units.Unknown)
		}
	}
	out.endSection()
	_ = out.w.Flush() // A buffer takes every write.
	return data.Bytes()
}

// PresetQueueEnds makes each queue that ends earlier continue at the end that EncodeQueueEnds
// listed.
func PresetQueueEnds(queues *queue.Set, data []byte) error {
	in, _ := newReader(bytes.NewReader(data))
	in.queues(func(topic string, id int32, top int64, last queue.Unit) error {
		if q := queues.Get(topic, id); q != nil && q.Max() >= top {
			return nil
		}
		return queues.Preset(topic, id, top, last)
	})
	return in.err
}

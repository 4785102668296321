package cold

import (
	"errors"

	"golang.org/x/sync/errgroup"

	"github.com/castor-mq/castor/store/cold/objstore"
)

const (
	// An object is read back in up to maxSpans streams of at least minSpanBlocks blocks each.
	maxSpans      = 4
	minSpanBlocks = 32
)

// uploadProgress is what the earlier attempts to upload an object have achieved. The object store
// itself remembers the parts of a Put that has failed.
type uploadProgress struct {
	// tried is set once a Put has returned, and stored once one has succeeded.
	tried, stored bool
	// unconfirmed is set if the last Put may have succeeded although it returned an error.
	unconfirmed bool
	// unverified holds the blocks that are still to be read back.
	unverified []span
}

// span is the blocks in [next, end).
type span struct{ next, end int64 }

func splitBlocks(blocks int64) []span {
	n := min(maxSpans, max(1, blocks/minSpanBlocks))
	spans := make([]span, n)
	for i := range n {
		spans[i] = span{blocks * i / n, blocks * (i + 1) / n}
	}
	return spans
}

// putAndVerify uploads o and reads it back. After an error, a call with the same o continues.
func (a *Archiver) putAndVerify(t *transfer, o *object) error {
	p := &o.upload
	if !p.tried {
		a.abortUploads(t.ctx, o.Key) // An earlier master may have left parts.
	}
	if !p.stored && p.unconfirmed { // The last Put has succeeded if the object can be read back.
		p.stored = a.verify(t, o) == nil
	}
	if !p.stored {
		err := a.Objects.Put(t.ctx, o.Key, watchedReader{pacedReader{o, t}}, o.ObjectBytes())
		p.tried = true
		p.unconfirmed = errors.Is(err, objstore.ErrUnconfirmed)
		p.unverified = splitBlocks(o.blocks())
		if err != nil {
			return err
		}
	}
	p.stored = true
	err := a.verify(t, o)
	if err == nil {
		a.abortUploads(t.ctx, o.Key) // A request that was repeated may have begun a second upload.
	}
	if err == nil || FaultOf(err) != "" { // A fault recurs until the object is put again.
		*p = uploadProgress{}
	}
	return err
}

// verify reads the unverified blocks of o. A stream that breaks is continued as long as it advances.
func (a *Archiver) verify(t *transfer, o *object) error {
	var streams errgroup.Group
	for i := range o.upload.unverified {
		s := &o.upload.unverified[i]
		streams.Go(func() error {
			for s.next < s.end {
				from := s.next
				err := o.readBlocks(t.ctx, a.Objects, from, s.end, func(block []byte) error {
					s.next++
					return t.advance(int64(len(block)))
				})
				if err != nil && s.next == from {
					return err
				}
			}
			return nil
		})
	}
	return streams.Wait()
}

// watchedReader implements objstore.Watcher. On a slow link, the parts that were read together can
// take longer than stallTimeout to send.
type watchedReader struct{ pacedReader }

func (r watchedReader) Progressed() {
	r.transfer.watchdog.Reset(max(0, r.transfer.reserve(0, r.transfer.bytesPerSecond())) + stallTimeout)
}

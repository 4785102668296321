package coldtier

import (
	"bytes"
	"context"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/projection/digest"
	"github.com/castor-mq/castor/store/state"
)

// catalogName is the name of the catalog's projection.
const catalogName = "cold"

// catalogState derives the catalog from the log.
type catalogState struct{ current atomic.Pointer[cold.Catalog] }

var unusedCatalog cold.Catalog

func (c *catalogState) load() *cold.Catalog {
	if catalog := c.current.Load(); catalog != nil {
		return catalog
	}
	return &unusedCatalog
}

func (*catalogState) IgnoresPlain() bool { return true }

func (c *catalogState) Apply(at int64, v *message.View) (bool, error) {
	if string(v.Topic()) != state.Topic || !state.StartsWith(v.Body(), state.KindColdOp) {
		return false, nil
	}
	return true, state.Each(v.Body(), func(change state.Change) error {
		op, err := cold.DecodeOp(change.Data)
		if err == nil {
			c.current.Store(c.load().Apply(op, at))
		}
		return err
	})
}

func (c *catalogState) Encode(dst []byte) []byte { return c.load().Encode(dst) }

func (c *catalogState) Decode(data []byte) error {
	catalog, err := cold.DecodeCatalog(data)
	if err == nil {
		c.current.Store(catalog)
	}
	return err
}

// Digest implements projection.Digester.
func (c *catalogState) Digest() func() (uint64, error) {
	data, ok := c.load().Comparable()
	if !ok {
		return nil
	}
	return func() (uint64, error) { return digest.Of(data), nil }
}

// catalogProjection keeps its checkpoint with the other files of cold storage.
type catalogProjection struct {
	projection.Projection
	dir string
}

func (*catalogState) Level() format.Level { return format.Level2 }

// Digest implements projection.Digester.
func (p catalogProjection) Digest() func() (uint64, error) {
	return p.Projection.(projection.Digester).Digest()
}

// Folder implements projections.Housed.
func (p catalogProjection) Folder() string { return p.dir }

// saveCatalog checkpoints only the catalog, which can draw on the reserve of a full disk.
func (t *Tier) saveCatalog() (err error) {
	t.Saving.Lock()
	defer t.Saving.Unlock()
	p := t.Projections.Find(catalogName)
	var write func() error
	t.Pause(func() {
		err = t.Log.Dead()
		if err == nil {
			write = p.Checkpoint(max(t.Log.Dispatched.Load(), p.From))
		}
	})
	if write == nil {
		return err
	}
	if err := t.Log.Sync(t.Log.Dispatched.Load()); err != nil {
		return err
	}
	return write()
}

// ListUploads encodes at most limit entries of the catalog, from a log offset on.
func (t *Tier) ListUploads(from int64, limit int) []byte {
	c := t.Catalog()
	segments := c.From(from)
	part := cold.Catalog{Version: c.Version, Start: c.Start, End: c.End}
	part.Segments = segments[:min(len(segments), limit)]
	return part.Encode(nil)
}

// Adopt durably adds the listed segments that continue the catalog and are confirmed here. Nothing
// may be dispatched or saved meanwhile.
//
// A replica whose disk filled up during an outage cannot copy the records that list the later
// uploads, and may delete nothing without them. It therefore adopts those entries from the master's
// catalog. The records add nothing more when they arrive.
func (t *Tier) Adopt(listed *cold.Catalog) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.Catalog()
	at := t.Log.Dispatched.Load()
	next := old.Adopt(listed.Segments, at)
	if err := t.Log.Dead(); err != nil || next == old {
		return err
	}
	if err := t.Log.Sync(at); err != nil {
		return err
	}
	p := t.Projections.Find(catalogName)
	if err := p.Install(bytes.NewReader(next.Encode(nil)), max(at, p.From)); err != nil {
		t.catalog.current.Store(old)
		return err
	}
	t.Logger.Info("the master has uploaded the segments that fill this replica's disk to cold storage, "+
		"so they may be deleted here", zap.Int64("below", next.End))
	return nil
}

// masterStart returns the offset below which the master lists no object any more, or 0 if no master
// says so. A replica with a full disk may be unable to copy the records that tell of that expiry.
// Its own catalog stays as it is, so that those records have their usual effect later.
func (t *Tier) masterStart(ctx context.Context) (start int64, answered bool) {
	ask := t.Pins.AskColdStart.Load()
	if ask == nil {
		return 0, false
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	start, answered = (*ask)(ctx)
	return t.Log.SegmentBase(start), answered
}

// Uploaded returns the offset, at most to, below which no segment waits for its upload.
func (t *Tier) Uploaded(to int64) int64 {
	if c := t.Catalog(); t.inUse(c) {
		return min(to, c.End)
	}
	return to
}

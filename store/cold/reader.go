package cold

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/store/cold/blockcache"
	"github.com/castor-mq/castor/store/cold/objstore"
)

const (
	// maxLoads bounds the concurrent requests for blocks, and maxPrefetches those made in advance.
	maxLoads      = 32
	maxPrefetches = 16
	// readAheadBlocks is the number of blocks that are loaded ahead of a sequential reader.
	readAheadBlocks = 4
	// logInterval is the shortest time between two log lines about failed reads.
	logInterval = time.Minute
)

type blockID struct {
	key    string
	number int64
}

// Reader reads objects. It is safe for concurrent use.
type Reader struct {
	// Objects is nil if no object store is configured. Every read then fails.
	Objects objstore.Store
	// Rate returns the present Config.BytesPerSecond. It may be nil, and is set before the first use.
	Rate func() int64

	cfg      Config
	catalog  func() *Catalog
	log      *zap.Logger
	ctx      context.Context
	cancel   context.CancelFunc
	cache    blockCache
	loads    chan struct{}
	breaker  breaker
	health   health
	failures atomic.Int64
	loaded   atomic.Int64

	mu          sync.Mutex
	prefetching map[blockID]bool
	lastLogged  time.Time
}

// ReadStats describes a Reader.
type ReadStats struct {
	Failures, LoadedBytes, CacheBytes int64
}

// NewReader returns a reader without contacting the object store.
func NewReader(cfg Config, catalog func() *Catalog, log *zap.Logger) (_ *Reader, err error) {
	r := &Reader{
		cfg: cfg, catalog: catalog, log: log, cache: blockcache.New[blockID](cfg.CacheBytes),
		loads: make(chan struct{}, maxLoads), prefetching: map[blockID]bool{},
		health: health{findings: map[string]finding{}},
	}
	if cfg.Open != nil {
		r.Objects, err = cfg.Open()
		if err != nil {
			return nil, fmt.Errorf("coldStorePath: %w", err)
		}
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r, nil
}

// Close cancels the running loads. It does not wait for them, because a mount can hang.
func (r *Reader) Close() error {
	r.cancel()
	if closer, ok := r.Objects.(io.Closer); ok {
		return closer.Close()
	}
	return nil
}

// Stats returns the current statistics.
func (r *Reader) Stats() ReadStats {
	return ReadStats{Failures: r.failures.Load(), LoadedBytes: r.loaded.Load(), CacheBytes: r.cache.Stats().Bytes}
}

// AppendRange appends the n bytes at a log offset. After an error, which is ErrUnavailable unless
// the range is outside the segment's records, dst has its former length.
func (r *Reader) AppendRange(dst []byte, s *Segment, offset int64, n int) ([]byte, error) {
	start := len(dst)
	at := offset - s.Base
	if at < 0 || n < 0 || at+int64(n) > s.RecordBytes {
		return dst, fmt.Errorf("%d bytes at %d are outside the records of a cold segment", n, offset)
	}
	for n > 0 {
		block, err := r.block(s, at/blockSize)
		if err != nil {
			r.reportFailure(err)
			if FaultOf(err) != "" {
				return dst[:start], fmt.Errorf("%w: %v", ErrBadObject, err)
			}
			return dst[:start], fmt.Errorf("%w: %v", ErrUnavailable, err)
		}
		piece := block[at%blockSize:]
		piece = piece[:min(len(piece), n)]
		dst = append(dst, piece...)
		at += int64(len(piece))
		n -= len(piece)
	}
	return dst, nil
}

func (r *Reader) block(s *Segment, number int64) ([]byte, error) {
	if block, ok := r.cache.Peek(blockID{s.Key, number}); ok {
		return block, nil
	}
	if r.Objects == nil {
		return nil, errNotConfigured
	}
	if err := r.breaker.admit(time.Now(), s.Key, r.cfg.ReadTimeout); err != nil {
		return nil, err
	}
	block, err := r.load(s, number)
	err = r.explain(s, number, err)
	r.breaker.record(time.Now(), s.Key, err)
	return block, err
}

// load waits for a block until the read timeout. A request that has begun continues after that, so
// that a slow store fills the cache for the client's next attempt.
func (r *Reader) load(s *Segment, number int64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(r.ctx, r.cfg.ReadTimeout)
	defer cancel()
	return r.cache.Get(ctx, blockID{s.Key, number}, func(wanted context.Context) (block []byte, _ error) {
		select {
		case r.loads <- struct{}{}:
			defer func() { <-r.loads }()
		case <-wanted.Done():
			return nil, wanted.Err()
		}
		_, err := r.stream(r.ctx, s, number, number+1, 0, func(b []byte) { block = b })
		r.loaded.Add(int64(len(block)))
		return block, err
	})
}

// ReadAhead loads the blocks after a run of records in the background, unless the records are so
// far apart that their reader would skip blocks.
func (r *Reader) ReadAhead(s *Segment, first, last int64, records int) {
	if last-first >= int64(records-1)*blockSize || r.cfg.CacheBytes < 2*maxPrefetches*frameSize {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	next := (last-s.Base)/blockSize + 1
	for number := next; number < next+readAheadBlocks && number*blockSize < s.RecordBytes; number++ {
		id := blockID{s.Key, number}
		if _, cached := r.cache.Peek(id); cached || r.prefetching[id] || len(r.prefetching) == maxPrefetches {
			continue
		}
		r.prefetching[id] = true
		go func() {
			_, _ = r.load(s, id.number) // The read that needs the block reports a failure.
			r.mu.Lock()
			defer r.mu.Unlock()
			delete(r.prefetching, id)
		}()
	}
}

// Summary downloads a segment's summary, bypassing the cache.
func (r *Reader) Summary(ctx context.Context, s *Segment) ([]byte, error) {
	var content []byte
	collect := func(block []byte) { content = append(content, block...) }
	if err := r.inspectBlocks(ctx, s, s.RecordBytes/blockSize, s.blocks(), 0, collect); err != nil {
		return nil, err
	}
	r.loaded.Add(int64(len(content)))
	return content[s.RecordBytes%blockSize:], nil
}

// stream passes the blocks in [from, to) to f, and notes the outcome.
// It returns the first block that it has not read.
func (r *Reader) stream(
	ctx context.Context, s *Segment, from, to, bytesPerSecond int64, f func([]byte),
) (int64, error) {
	if r.Objects == nil {
		return from, errNotConfigured
	}
	t := r.newTransfer(ctx, bytesPerSecond)
	next := from
	defer t.close()
	err := s.readBlocks(t.ctx, r.Objects, from, to, func(block []byte) error {
		f(block)
		next++
		return t.advance(int64(len(block)))
	})
	r.health.note(s.Key, from, next, err)
	return next, err
}

func (r *Reader) reportFailure(err error) {
	r.failures.Add(1)
	r.mu.Lock()
	due := time.Since(r.lastLogged) >= logInterval
	if due {
		r.lastLogged = time.Now()
	}
	r.mu.Unlock()
	if due {
		r.log.Error("cold storage cannot be read; clients are told to retry", zap.Error(err))
	}
}

// blockCache is a blockcache.Cache. A field of that generic type would have Go compile its methods again in
// every package that can reach a store.
type blockCache interface {
	Peek(blockID) ([]byte, bool)
	Get(context.Context, blockID, func(context.Context) ([]byte, error)) ([]byte, error)
	Stats() blockcache.Stats
}

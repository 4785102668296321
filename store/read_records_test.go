package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/queue"
)

var readLimits = Limits{Count: 32, Bytes: 1 << 20, ScanUnits: 800}

// sealedStore returns a store in memory that seals its records, and does no work in the background.
func sealedStore(t testing.TB, cfg Config) (*testStore, vfs.FS) {
	fs := vfs.NewMem(clock.Real{})
	s := &testStore{Store: check.Must(Open(cfg, fs, clock.Real{}, zap.NewNop())), t: t}
	t.Cleanup(func() { _ = s.abandon() })
	return s, fs
}

// consume reads a queue from an offset to its end or to an error, as a pull does: first without
// blocking. It returns the records.
func (s *testStore) consume(q *queue.Queue, offset int64, f Filter) (records []byte, _ error) {
	for p := new(Plan); offset < q.Max(); offset = p.Next {
		err := s.Read(p, q, offset, readLimits, f, true)
		if errors.Is(err, ErrCold) {
			err = s.Read(p, q, offset, readLimits, f, false)
		}
		if err != nil {
			return records, err
		}
		if p.Next == offset {
			return records, fmt.Errorf("the read stands still at %d", offset)
		}
		records = p.AppendTo(records)
	}
	return records, nil
}

func TestDamagedRecordCostsNoNeighbour(t *testing.T) {
	always := func(message.Props) bool { return true }
	for name, f := range map[string]Filter{"all": {}, "by properties": {Props: always}} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t.TempDir(), false)
			cfg.HotBytes = 1 << 20
			s, fs := sealedStore(t, cfg)
			s.put("T", 0, "before", 10)
			from, to := s.put("T", 0, "damaged", 10).Phy, s.put("T", 0, "after", 10).Phy
			q, log := s.Queues.Get("T", 0), check.Must(s.ReadIntact(nil, 0, 1<<20))
			var peerIsUp, waitIsOver bool
			s.Integrity.SetPeers(func(_ context.Context, at int64, _ int) ([]byte, error) {
				if !peerIsUp {
					return nil, errors.New("the peer is down")
				}
				return log[at:], nil
			})
			s.Integrity.SetGiveUp(func(at int64, _ error) bool { return waitIsOver && at == from })
			for at := from; at < to; at++ {
				flip(t, fs, cfg, at)
				expect := func(when string, want []byte, fails bool) {
					s.repairs.Forget(func(int64) bool { return true })
					got, err := s.consume(q, 0, f)
					if !slices.Equal(got, want) || (err != nil) != fails || !s.Damaged() {
						t.Fatalf("byte %d, %s: read %d of %d bytes, noticed: %v, %v",
							at-from, when, len(got), len(want), s.Damaged(), err)
					}
				}
				peerIsUp, waitIsOver = false, false
				expect("during the wait", log[:from], true)
				waitIsOver = true
				expect("after the wait", slices.Concat(log[:from], log[to:]), false)
				peerIsUp = true
				expect("with a peer", log, false)
				if _, err := s.Record(from, nil, new(message.View)); err == nil {
					t.Fatalf("byte %d: Record returns the damaged record", at-from)
				}
				flip(t, fs, cfg, at)
			}
		})
	}
}

func TestSingleBrokerStartsBehindOneDamagedBody(t *testing.T) {
	for name, c := range map[string]struct {
		flips  []int64 // They are distances from the start of the second record.
		starts bool
	}{
		"body": {[]int64{90}, true}, "queue offset": {[]int64{27}, false}, "checksum of the body": {[]int64{9}, false},
		"body and the next header": {[]int64{90, 500}, false}, "body and queue offset": {[]int64{90, 27}, false},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t.TempDir(), false)
			s, fs := sealedStore(t, cfg)
			var at []int64
			for range 4 {
				at = append(at, s.put("T", 0, "key", 100).Phy)
			}
			for s.Log.End() < cfg.SegmentSize {
				s.put("Other", 0, "key", 10<<10)
			}
			file := check.Must(fs.Open(s.Log.Segments()[0].Path))
			check.NoError(t, s.abandon())
			for _, distance := range c.flips {
				b, offset := make([]byte, 1), min(at[1]+distance, at[2]+27)
				check.Must(file.ReadAt(b, offset))
				check.Must(file.WriteAt([]byte{b[0] ^ 1}, offset))
			}
			again, err := Open(cfg, fs, clock.Real{}, zap.NewNop())
			if check.Equal(t, fmt.Sprint("it starts: ", err), err == nil, c.starts); err != nil {
				return
			}
			s.Store = again
			q := s.Queues.Get("T", 0)
			check.Equal(t, "messages, and known damage", fmt.Sprint(q.Max(), s.Damaged()), "4 true")
			_, err = s.consume(q, 1, Filter{})
			check.Equal(t, "the damaged message is held back", errors.Is(err, message.ErrCRC), true)
			check.Equal(t, "bytes behind it", int64(len(check.Must(s.consume(q, 2, Filter{})))), 2*(at[1]-at[0]))
		})
	}
}

func TestSearchByTimeTakesADamagedRecordFromAPeer(t *testing.T) {
	s, fs := sealedStore(t, testConfig(t.TempDir(), false))
	s.put("T", 0, "k", 10)
	middle := s.put("T", 0, "k", 10).Phy
	s.put("T", 0, "k", 10)
	q, log := s.Queues.Get("T", 0), check.Must(s.ReadIntact(nil, 0, 1<<20))
	s.Integrity.SetPeers(func(_ context.Context, at int64, _ int) ([]byte, error) { return log[at:], nil })
	const storeTimeAt = 56
	flip(t, fs, s.cfg, middle+storeTimeAt)
	check.Equal(t, "offset", check.Must(s.OffsetByTime(q, s.TimeAt(q, q.Max()-1)+1, Lower)), 3)
}

func TestUnitMustLeadToItsOwnRecord(t *testing.T) {
	s, _ := sealedStore(t, testConfig(t.TempDir(), false))
	s.put("T", 0, "k", 10)
	s.put("T", 1, "k", 10)
	s.put("U", 0, "k", 10)
	for _, c := range []struct {
		topic  string
		id     int32
		offset int64
	}{{"T", 2, 0}, {"V", 0, 0}, {"T", 0, 1}} {
		q := s.Queues.GetOrCreate(c.topic, c.id)
		check.NoError(t, q.Put(c.offset, check.Must(s.Queues.Get("T", 0).At(0))))
		if records, err := s.consume(q, c.offset, Filter{}); len(records) > 0 || err == nil || s.Damaged() {
			t.Errorf("%v delivers %d bytes of another message, or blames the log: %v", c, len(records), err)
		}
	}
}

func BenchmarkRead(b *testing.B) {
	cfg := testConfig(b.TempDir(), false)
	cfg.SegmentSize, cfg.HotBytes, cfg.QueueFile = 64<<20, 1<<30, 300_000*queue.UnitSize
	s := openStore(b, cfg, vfs.OS{})
	defer s.stop()
	const messages = 32_000
	for range messages {
		s.put("T", 0, "7F00000100002A9F0000000000000000", 1024)
	}
	q, p, out := s.Queues.Get("T", 0), new(Plan), make([]byte, 0, 64<<10)
	b.ReportAllocs()
	for b.Loop() {
		check.NoError(b, s.Read(p, q, p.Next%messages, readLimits, Filter{}, true))
		out = p.AppendTo(out[:0])
	}
}

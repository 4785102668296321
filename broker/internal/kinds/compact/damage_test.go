package compact

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

// withKeys returns a replica whose topic T has n keys, of which every fifth is deleted. Its file
// has seen two checkpoints.
func withKeys(t *testing.T, n int) *replica {
	r, log := withTopic(t)
	for key := range n {
		log.send("T", 0, fmt.Sprint("k", key), strings.Repeat(fmt.Sprint("v", key), min(key%5, 1)))
		if key == n/2 {
			check.NoError(t, r.save())
		}
	}
	check.NoError(t, r.save())
	return r
}

func TestOpenNoticesEveryFlippedBitThatMatters(t *testing.T) {
	r := withKeys(t, 6)
	want, applied, path := r.snapshot(), r.applied, r.file.path(fileName)
	check.NoError(t, r.Close())
	whole, refused := check.Must(os.ReadFile(path)), 0
	file := check.Must(os.OpenFile(path, os.O_WRONLY, 0))
	defer file.Close()
	for at := 0; at < len(whole); at += 7 {
		if whole[at] == 0 {
			continue
		}
		check.Must(file.WriteAt([]byte{whole[at] ^ 1}, int64(at)))
		s := NewState()
		s.SetLog(r.log)
		var got bytes.Buffer
		switch offset, err := s.Open(vfs.Unsynced{}, r.dir); {
		case err != nil:
			refused++
			check.Equal(t, err.Error(), strings.Contains(err.Error(), path), true)
		case offset < applied: // The store notices that.
		case offset > applied || s.Snapshot()(&got) != nil || !bytes.Equal(got.Bytes(), want):
			t.Errorf("byte %d is changed, and the file opens at %d with other content", at, offset)
		}
		check.NoError(t, s.Close())
		check.Must(file.WriteAt(whole[at:at+1], int64(at)))
	}
	check.Equal(t, "some files are refused", refused > 0, true)
}

func TestFileWithoutItsMarkerIsKept(t *testing.T) {
	r := withKeys(t, 2)
	check.NoError(t, r.Close())
	check.NoError(t, os.Remove(r.file.path(presentName)))
	_, err := r.Open(vfs.Unsynced{}, r.dir)
	check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), r.file.path(presentName)), true)
	check.NoError(t, os.WriteFile(r.file.path(presentName), nil, 0o600))
	r.restart()
	check.Equal(t, "content", fmt.Sprint(r.content("T", 0)), "[000: 001:v1]")
}

// The store takes a file for outdated if it is behind the last checkpoint that has written
// anything.
func TestEveryWriteStoresItsOffset(t *testing.T) {
	for name, cause := range map[string]func(*replica){
		"a rewrite is due":       func(r *replica) { r.file.shrinkDue = true },
		"a snapshot has written": func(r *replica) { r.log.send("T", 0, "a", "1"); r.snapshot() },
	} {
		r := withKeys(t, 2)
		cause(r)
		r.log.send("Other", 0, "a", "1")
		check.NoError(t, r.save())
		check.Equal(t, "an idle checkpoint writes nothing", r.Checkpoint(r.applied) == nil, true)
		r.restart()
		check.Equal(t, "the offset after "+name, r.applied, int64(len(r.log.data)))
	}
}

// writeAsEarlierRelease changes rows without their checksums and the seal, and closes the file.
func (r *replica) writeAsEarlierRelease(write func(tables) error) {
	err := r.file.Update(func(tx *tablefile.Tx) error { return write(check.Must(openTables(tx))) })
	check.NoError(r.t, errors.Join(err, r.Close()))
}

// harm changes rows of the open file as a disk would, so that the seal still counts.
func (r *replica) harm(write func(tables) error) (reports *[]string) {
	check.NoError(r.t, r.file.update(func(tx tables) (int64, error) { return r.applied, write(tx) }))
	return r.watch()
}

// watch returns the paths that the projection distrusts from now on.
func (r *replica) watch() (reports *[]string) {
	reports = new([]string)
	r.SetDistrust(func(path string, _ error) error {
		*reports = append(*reports, path)
		return nil
	})
	return reports
}

func (r *replica) scrub(limit int, between func()) {
	for _, more := r.Scrub(limit); more; _, more = r.Scrub(limit) {
		between()
	}
}

func (r *replica) digest() uint64 {
	r.follow()
	return check.Must(r.Digest()())
}

// rowHarms change the last row of a bucket.
var rowHarms = map[string]func(b *tablefile.Bucket, key, value []byte) error{
	"lost": func(b *tablefile.Bucket, key, _ []byte) error { return b.Delete(key) },
	"changed": func(b *tablefile.Bucket, key, value []byte) error {
		value[len(value)-1] ^= 1
		return b.Put(key, value)
	},
	"moved": func(b *tablefile.Bucket, key, value []byte) error {
		return errors.Join(b.Delete(key), b.Put(append(key[:len(key)-1:len(key)-1], key[len(key)-1]^1<<7), value))
	},
}

func TestDamagedRowsAreNeitherServedNorCopied(t *testing.T) {
	for name, harm := range rowHarms {
		for _, bucket := range slices.Concat(tableNames, sumNames) {
			t.Run(bucket+" "+name, func(t *testing.T) {
				r := withKeys(t, 7)
				want, last := r.content("T", 0), r.lastAt
				reports := r.harm(func(tx tables) error {
					b := tx.meta.Tx().Bucket([]byte(bucket))
					key, value := b.Cursor().Last()
					return harm(b, bytes.Clone(key), bytes.Clone(value))
				})
				r.scrub(100, func() {})
				check.Equal(t, "the scrubber reports", fmt.Sprint(*reports), "["+r.file.Path+"]")
				var got []string
				err := r.Survivors("T", 0, 0, func(v *message.View) bool {
					got = append(got, fmt.Sprintf("%03d:%s", v.QueueOffset(), v.Body()))
					return true
				})
				if !slices.Equal(got, want[:len(got)]) || err == nil && len(got) < len(want) {
					t.Errorf("a reader gets %v and the error %v", got, err)
				}
				if record, _, err := r.Survivor(nil, last); err == nil && !bytes.Equal(record, r.log.data[last:]) {
					t.Errorf("the last record is %q", record)
				}
				_, err = r.Digest()()
				check.Equal(t, "the digest fails", err != nil, true)
				check.Equal(t, "a snapshot fails", r.Snapshot()(io.Discard) != nil, true)
				check.Equal(t, "a rewrite fails", r.file.rewrite(r.applied) != nil, true)
				check.NoError(t, r.Close())
				_, err = r.Open(vfs.Unsynced{}, r.dir)
				check.Equal(t, "the start fails", errors.Is(err, tablefile.ErrDamaged), true)
			})
		}
	}
}

func TestChangedRowOfAKeyRemovesNoOtherKey(t *testing.T) {
	r := withKeys(t, 3)
	reports := r.harm(func(tx tables) error {
		return tx.keys.rows.Put(withKey(queueKey(r.id("T"), 0), hashKey([]byte("k1"))), number(2))
	})
	r.log.send("T", 0, "k1", "new")
	check.Equal(t, "the checkpoint fails", r.save() != nil, true)
	check.Equal(t, "reports", len(*reports), 1)
	check.Equal(t, "content", fmt.Sprint(r.content("T", 0)), "[000: 001:v1 002:v2]")
}

func TestNewValueReplacesADamagedOne(t *testing.T) {
	r := withKeys(t, 3)
	r.harm(func(tx tables) error {
		key, value := tx.records.rows.Cursor().Last()
		return tx.records.rows.Put(key, bytes.ReplaceAll(value, []byte("k2"), []byte("k1")))
	})
	r.log.send("T", 0, "k2", "new")
	check.NoError(t, r.save())
	r.restart()
	check.Equal(t, "content", fmt.Sprint(r.content("T", 0)), "[000: 001:v1 003:new]")
}

func TestOpenFileDoesNotGoBackATransaction(t *testing.T) {
	r := withKeys(t, 6)
	reports := r.watch()
	var newest int64
	check.NoError(t, r.file.View(func(tx *tablefile.Tx) error {
		newest = int64(tx.ID() % 2)
		return nil
	}))
	file := check.Must(os.OpenFile(r.file.Path, os.O_WRONLY, 0))
	check.Must(file.WriteAt([]byte{0xff}, newest*pageSize+40))
	check.NoError(t, file.Close())
	check.Equal(t, "a read fails", r.Survivors("T", 0, 0, func(*message.View) bool { return true }) != nil, true)
	check.Equal(t, "reports", len(*reports), 1)
}

func TestScrubPassesWhileRowsChange(t *testing.T) {
	r, rng := withKeys(t, 30), rand.New(rand.NewPCG(1, 0))
	reports, pieces := r.watch(), 0
	r.scrub(600, func() {
		pieces++
		r.log.send("T", 0, fmt.Sprint("k", rng.IntN(40)), []string{"", "x"}[pieces%2])
		check.NoError(t, r.save())
		if pieces%5 == 0 {
			check.NoError(t, r.file.rewrite(r.applied))
		}
	})
	check.Equal(t, "reports", len(*reports), 0)
	check.Equal(t, "the pass has many pieces", pieces > 10, true)
}

func TestFileOfAnEarlierReleaseIsSealed(t *testing.T) {
	for _, sameTransaction := range []bool{false, true} {
		r := withKeys(t, 3)
		r.log.send("T", 0, "k1", "new")
		r.follow()
		r.capture()
		r.writeAsEarlierRelease(func(tx tables) error {
			for _, summed := range tx.withSums() {
				summed.sums = nil
			}
			w := writer{tables: tx, state: r.State, maxRows: 9, queues: map[queueRef]*queueTables{}}
			check.Must(w.applySome(r.captured[0]))
			if sameTransaction {
				seal := tablefile.Numbers(int64(tx.meta.Tx().ID()), 1, 0, 0)
				check.NoError(t, tx.meta.Put(keySeal, tablefile.Seal(seal)))
			}
			return errors.Join(w.putStats(), tablefile.SetApplied(tx.meta, r.applied))
		})
		r.restart()
		check.Equal(t, "content", fmt.Sprint(r.content("T", 0), r.file.unsealed), "[000: 002:v2 003:new] true")
		check.Equal(t, "digest", r.digest(), newReplica(t, r.log).digest())
		r.log.send("T", 0, "k2", "new")
		check.NoError(t, r.save())
		r.restart()
		check.Equal(t, "content", fmt.Sprint(r.content("T", 0), r.file.unsealed), "[000: 003:new 004:new] false")
		check.Equal(t, "digest", r.digest(), newReplica(t, r.log).digest())
	}
}

func TestDamageOfAnEarlierReleaseIsNotSealed(t *testing.T) {
	for name, harm := range map[string]func(tables) error{
		"a changed body": func(tx tables) error {
			key, value := tx.records.rows.Cursor().Last()
			return tx.records.rows.Put(key, bytes.ReplaceAll(value, []byte("v2"), []byte("v9")))
		},
		"a lost offset": func(tx tables) error { return tx.offsets.rows.Delete(withOffset(queueKey(1, 0), 1)) },
	} {
		r := withKeys(t, 3)
		r.writeAsEarlierRelease(harm)
		_, err := r.Open(vfs.Unsynced{}, r.dir)
		check.Equal(t, name+" is noticed", errors.Is(err, tablefile.ErrDamaged), true)
	}
	r := withKeys(t, 3)
	snapshot := bytes.ReplaceAll(r.snapshot(), []byte("v2"), []byte("v9"))
	check.Equal(t, "its snapshot is refused", r.Install(bytes.NewReader(snapshot), r.applied) != nil, true)
}

func TestDigestShowsALostKey(t *testing.T) {
	r := withKeys(t, 3)
	want, other := r.digest(), newReplica(t, r.log)
	other.follow()
	other.GivesUp = func(int64, error) bool { return true }
	r.log.data[bytes.Index(r.log.data, []byte("v2"))] = 'V'
	check.Equal(t, "the digests differ", other.digest() != want, true)
}

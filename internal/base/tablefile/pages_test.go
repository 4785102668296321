package tablefile

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// fill writes one text to rows of several sizes, in a transaction for each few, so that pages are reused.
func fill(f *File, text string) (want string, _ error) {
	for first := 0; first < 24; first += 8 {
		err := f.UpdateTally(nil, func(l *Tally) (err error) {
			for i := first; i < first+8; i++ {
				value := strings.Repeat(text, 1+i%7*i%5*20)
				want, err = want+value, errors.Join(err, l.Put(fmt.Appendf(nil, "key%02d", i), []byte(value)))
			}
			return err
		})
		if err != nil {
			return "", err
		}
	}
	return want, nil
}

// Reading all rows uses neither the list of free pages nor the keys of branch pages. The next writes do.
func TestFlippedBitIsRefusedOrHarmless(t *testing.T) {
	const size = 512
	f := fileIn(t, t.TempDir())
	f.PageSize, f.NoSync = size, true
	check.NoError(t, f.Open(nothing))
	check.Must(fill(f, "old"))
	var heads []int
	check.NoError(t, f.View(func(tx *Tx) error {
		for id := 2; id < int(tx.Size())/size; id++ {
			if info := check.Must(tx.Page(id)); info.Type != "free" && !strings.HasPrefix(info.Type, "unknown") {
				heads = append(heads, id*size)
			}
		}
		return nil
	}))
	check.NoError(t, f.Close())
	good, refused := check.Must(os.ReadFile(f.Path)), 0
	for _, head := range heads {
		n := 16 // The rest of a leaf consists of rows.
		if good[head+8] != 2 {
			n = len(bytes.TrimRight(good[head:head+size], "\x00"))
		}
		for at := head; at < head+n; at++ {
			data := bytes.Clone(good)
			data[at] ^= 1 << (at % 3)
			f := fileIn(t, t.TempDir())
			f.NoSync = true
			check.NoError(t, os.WriteFile(f.Path, data, 0o600))
			if _, err := content(f.Open); err != nil {
				fails(t, f, err, ErrDamaged)
				refused++
				continue
			}
			want, err := fill(f, "new")
			if got, readErr := content(f.View); err != nil || readErr != nil || got != want {
				t.Errorf("byte %d of page %d was flipped: write: %v; read: %v", at-head, head/size, err, readErr)
			}
			_ = f.Close()
		}
	}
	check.Equal(t, "many flips are refused", refused > 100, true)
}

func TestCheckOfPagesAcceptsWhatBboltWrites(t *testing.T) {
	f, r := fileIn(t, t.TempDir()), rand.New(rand.NewPCG(1, 1))
	f.PageSize, f.NoSync = 512, true
	check.NoError(t, f.Open(nothing))
	for range 300 {
		check.NoError(t, f.UpdateTally(nil, func(l *Tally) (err error) {
			var value []byte // A third of the transactions delete a range.
			for i, end, deletes := r.IntN(1000), r.IntN(1200), r.IntN(3) == 0; i < end; i += 1 + r.IntN(2) {
				if !deletes {
					value = make([]byte, 1<<r.IntN(11))
				}
				err = errors.Join(err, l.Put(fmt.Appendf(nil, "%04d", i), value))
			}
			return err
		}))
		check.NoError(t, f.View(func(tx *Tx) error { return checkPages(tx, f.Path) }))
	}
}

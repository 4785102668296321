package tablefile

import (
	"bytes"
	"encoding/binary"
	"os"
)

// QuickCheck is the size of the largest file that is read as a whole when it is opened. A start must not take
// longer with every row, so damage in a larger file is left to its readers and to the scrubber.
const QuickCheck = 32 << 20

// The layout of bbolt's pages. A head is followed by elements, which point to their keys and values.
const (
	headSize, elementSize          = 16, 16
	branchPage, leafPage, freePage = 0x01, 0x02, 0x10
	holdsBucket                    = 0x01
	// freeListAt is where a meta page names the page that lists the free ones.
	freeListAt = 48
)

// checkPages verifies the parts of a file that no scan of its rows would: that each page is either free or has
// one place in the tree, and that the keys of branch pages lead to the rows. Damage there would make later
// writes destroy rows. bbolt's own check runs in a goroutine, where a fault in the mapping ends the process.
//
// It must run under Guard, which reports an offset that leads out of the file.
func checkPages(tx *Tx, path string) error {
	if tx.Size() > QuickCheck {
		return nil
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	size := uint64(tx.DB().Info().PageSize)
	p := pages{data: data, size: size, taken: make([]bool, uint64(tx.Size())/size)}
	p.taken[0], p.taken[1] = true, true
	if err := p.checkTree(uint64(tx.Cursor().Bucket().Root()), nil, nil); err != nil {
		return err
	}
	return p.checkFreeList(binary.NativeEndian.Uint64(data[uint64(tx.ID())%2*size+freeListAt:]))
}

type pages struct {
	data  []byte
	size  uint64
	taken []bool // by page id
}

func (p *pages) take(id uint64) error {
	if id >= uint64(len(p.taken)) || p.taken[id] {
		return Damagedf("page %d of %d is used twice, or does not exist", id, len(p.taken))
	}
	p.taken[id] = true
	return nil
}

// read takes a page and those that continue it, and returns their content, their kind and their elements' number.
func (p *pages) read(id uint64) (page []byte, kind, count int, _ error) {
	if err := p.take(id); err != nil {
		return nil, 0, 0, err
	}
	page = p.data[id*p.size:]
	if got := binary.NativeEndian.Uint64(page); got != id {
		return nil, 0, 0, Damagedf("page %d has the id %d in its header", id, got)
	}
	more := uint64(binary.NativeEndian.Uint32(page[12:]))
	for i := range more {
		if err := p.take(id + 1 + i); err != nil {
			return nil, 0, 0, err
		}
	}
	end := (1 + more) * p.size
	return page[:end:end], int(binary.NativeEndian.Uint16(page[8:])), int(binary.NativeEndian.Uint16(page[10:])), nil
}

// checkTree checks a page and all below it. Its first key must be first, by which bbolt finds the page in its
// parent, and its last one must be below limit. nil stands for no bound. No page is read twice, so the
// recursion ends.
func (p *pages) checkTree(id uint64, first, limit []byte) error {
	page, kind, count, err := p.read(id)
	if err != nil {
		return err
	}
	isBranch := kind == branchPage && count > 0
	if kind != leafPage && !isBranch {
		return Damagedf("page %d is of the kind %#x, and has %d elements", id, kind, count)
	}
	for i := count - 1; i >= 0; i-- {
		element := page[headSize+i*elementSize:]
		field := func(n int) uint32 { return binary.NativeEndian.Uint32(element[4*n:]) }
		var key []byte
		if kind == branchPage {
			key = element[field(0):][:field(1)]
			err = p.checkTree(binary.NativeEndian.Uint64(element[8:]), key, limit)
		} else if key = element[field(1):][:field(2)]; field(0)&holdsBucket != 0 {
			if root := binary.NativeEndian.Uint64(element[field(1)+field(2):]); root != 0 { // A small bucket has none.
				err = p.checkTree(root, nil, nil)
			}
		}
		if err != nil {
			return err
		}
		tooHigh := limit != nil && bytes.Compare(key, limit) >= 0
		wrongFirst := i == 0 && first != nil && !bytes.Equal(key, first)
		if tooHigh || wrongFirst {
			return Damagedf("the key %.256q is out of order in page %d", key, id)
		}
		limit = key
	}
	return nil
}

func (p *pages) checkFreeList(id uint64) error {
	page, kind, count, err := p.read(id)
	if err != nil {
		return err
	}
	if kind != freePage {
		return Damagedf("page %d is not the list of free pages", id)
	}
	ids := page[headSize:]
	if count == 0xFFFF { // A longer list begins with its length.
		count = int(binary.NativeEndian.Uint64(ids))
		ids = ids[8:]
	}
	for i := 0; i < count && err == nil; i++ {
		err = p.take(binary.NativeEndian.Uint64(ids[8*i:]))
	}
	return err
}

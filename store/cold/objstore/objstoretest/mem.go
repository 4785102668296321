// Package objstoretest provides an in-memory object store with injectable faults, and the tests
// that every objstore.Store must pass.
package objstoretest

import (
	"bytes"
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/store/cold/objstore"
)

// Op is a set of the methods of a store.
type Op uint8

// The methods of a store.
const (
	Put Op = 1 << iota
	Get
	Delete
	List
	AbortUploads
	All = Put | Get | Delete | List | AbortUploads
)

// Mem is an objstore.Store in memory. Each call of Fail, Hang or Corrupt replaces the previous
// call of the same method.
type Mem struct {
	// Now gives the modification time of objects. It may be replaced before the first Put.
	Now func() time.Time

	mu                           sync.Mutex
	objects                      map[string]object
	calls                        map[Op]int
	failing, hanging, corrupting Op
	failure                      error
	changed                      chan struct{} // Closed and replaced when hanging changes.
}

type object struct {
	data     []byte
	modified time.Time
	archived bool
}

// NewMem returns an empty store.
func NewMem() *Mem {
	return &Mem{Now: time.Now, objects: map[string]object{}, calls: map[Op]int{}, changed: make(chan struct{})}
}

// Fail makes ops return err.
func (m *Mem) Fail(ops Op, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.failing = ops
	m.failure = err
}

// Hang blocks ops until Heal is called or their context ends.
func (m *Mem) Hang(ops Op) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hanging = ops
	close(m.changed)
	m.changed = make(chan struct{})
}

// Corrupt inverts the middle byte of the data that Put stores or Get returns.
func (m *Mem) Corrupt(ops Op) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.corrupting = ops
}

// SetArchived moves an existing object to an archive class, or restores it. Get of an archived
// object returns objstore.ErrArchived, and Put replaces it with a readable one.
func (m *Mem) SetArchived(key string, archived bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.objects[key]
	if !ok {
		panic("objstoretest: no object " + key)
	}
	o.archived = archived
	m.objects[key] = o
}

// Heal ends the faults of Fail, Hang and Corrupt.
func (m *Mem) Heal() {
	m.Fail(0, nil)
	m.Corrupt(0)
	m.Hang(0)
}

// Calls returns the number of calls of ops, including failed and blocked ones.
func (m *Mem) Calls(ops Op) (total int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for op, n := range m.calls {
		if ops&op != 0 {
			total += n
		}
	}
	return total
}

// Keys returns all keys in order, regardless of faults.
func (m *Mem) Keys() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.objects))
}

// begin counts a call and applies its faults. It returns invalid if that is not nil.
func (m *Mem) begin(ctx context.Context, op Op, invalid error) error {
	if invalid != nil {
		return invalid
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls[op]++
	for m.hanging&op != 0 && ctx.Err() == nil {
		changed := m.changed
		m.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		m.mu.Lock()
	}
	if m.failing&op != 0 && ctx.Err() == nil {
		return m.failure
	}
	return ctx.Err()
}

func (m *Mem) corruptLocked(op Op, data []byte) []byte {
	if m.corrupting&op != 0 && len(data) > 0 {
		data = bytes.Clone(data)
		data[len(data)/2] ^= 0xff
	}
	return data
}

// Put implements objstore.Store.
func (m *Mem) Put(ctx context.Context, key string, r io.ReaderAt, size int64) error {
	if err := m.begin(ctx, Put, objstore.CheckRange(key, 0, size)); err != nil {
		return err
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(io.NewSectionReader(r, 0, size), data); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.objects[key] = object{data: m.corruptLocked(Put, data), modified: m.Now()}
	return nil
}

// Get implements objstore.Store.
func (m *Mem) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, error) {
	if err := m.begin(ctx, Get, objstore.CheckRange(key, offset, n)); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.objects[key]
	if !ok {
		return nil, objstore.ErrNotFound
	}
	if o.archived {
		return nil, objstore.ErrArchived
	}
	if offset+n > int64(len(o.data)) {
		return nil, objstore.ErrShort
	}
	return io.NopCloser(bytes.NewReader(m.corruptLocked(Get, o.data[offset:offset+n]))), nil
}

// Delete implements objstore.Store.
func (m *Mem) Delete(ctx context.Context, key string) error {
	if err := m.begin(ctx, Delete, objstore.CheckKey(key)); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.objects, key)
	return nil
}

// List implements objstore.Store.
func (m *Mem) List(ctx context.Context, prefix string, f func(objstore.Object) error) error {
	if err := m.begin(ctx, List, nil); err != nil {
		return err
	}
	m.mu.Lock()
	objects := maps.Clone(m.objects)
	m.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(objects)) {
		if o := objects[key]; strings.HasPrefix(key, prefix) {
			if err := f(objstore.Object{Key: key, Size: int64(len(o.data)), Modified: o.modified}); err != nil {
				return err
			}
		}
	}
	return nil
}

// AbortUploads implements objstore.Store. An unfinished Put leaves no data in a Mem.
func (m *Mem) AbortUploads(ctx context.Context, _ string, _ time.Time) error {
	return m.begin(ctx, AbortUploads, nil)
}

// String implements objstore.Store.
func (m *Mem) String() string { return "memory" }

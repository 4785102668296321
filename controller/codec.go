package controller

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/format"
)

// formatVersion is the version of log entries and raft.db. A member that meets a newer one stops: it would come to another
// state than those that understand it.
const formatVersion = 1

// maxState bounds an unpacked snapshot in bytes.
const maxState = 1 << 30

// ErrFormat is wrapped by errors about entries and snapshots that this version does not understand.
var ErrFormat = errors.New("this release cannot load controller data in an unknown format (damaged, or written by a " +
	"newer release)")

var castagnoli = tablefile.Castagnoli

// commandKinds are the commands by their number in the log. Numbers are never reused.
var commandKinds = map[byte]reflect.Type{
	1: reflect.TypeFor[ApplyID](), 2: reflect.TypeFor[Register](), 3: reflect.TypeFor[AlterSyncStateSet](), 4: reflect.TypeFor[Elect](),
	5: reflect.TypeFor[Clean](), 6: reflect.TypeFor[WantMembers](), 7: reflect.TypeFor[Join](),
	8: reflect.TypeFor[raiseQuorum](), 9: reflect.TypeFor[promotion](), 10: reflect.TypeFor[forget](),
	11: reflect.TypeFor[dropFormer](),
}

// entryHead is version, kind and the ticket of an entry.
const entryHead = 2 + 16

// ticket tells the member that has proposed an entry which of its callers waits for it.
type ticket struct {
	run uint64 // random for each start of a process
	seq uint64
}

// encodeCommand returns the data of a log entry: version, kind, ticket, JSON.
func encodeCommand(t ticket, c Command) []byte {
	for kind, typ := range commandKinds {
		if reflect.TypeOf(c).Elem() == typ {
			out := append(make([]byte, 0, 256), formatVersion, kind)
			out = binary.BigEndian.AppendUint64(out, t.run)
			out = binary.BigEndian.AppendUint64(out, t.seq)
			text, err := json.Marshal(c)
			if err != nil {
				panic(fmt.Sprintf("controller: %T: %v", c, err)) // plain data always has a text
			}
			return append(out, text...)
		}
	}
	panic(fmt.Sprintf("controller: %T is no kind of command", c))
}

func decodeCommand(data []byte) (t ticket, c Command, err error) {
	if len(data) < entryHead || data[0] != formatVersion {
		return t, nil, fmt.Errorf("log entry of %d bytes: %w", len(data), ErrFormat)
	}
	typ, ok := commandKinds[data[1]]
	if !ok {
		return t, nil, fmt.Errorf("log entry of kind %d: %w", data[1], ErrFormat)
	}
	t = ticket{binary.BigEndian.Uint64(data[2:]), binary.BigEndian.Uint64(data[10:])}
	c = reflect.New(typ).Interface().(Command)
	if err := json.Unmarshal(data[entryHead:], c); err != nil {
		return t, nil, fmt.Errorf("decode a raft log entry of kind %d: %w", data[1], err)
	}
	if raise, ok := c.(*raiseQuorum); ok {
		if err := raise.Level.Check(); err != nil {
			return t, nil, fmt.Errorf("%w: %w", ErrFormat, err)
		}
	}
	return t, c, nil
}

// stateText is a State as JSON.
type stateText struct {
	Groups []*Group
	Quorum Quorum
}

// Snapshot returns the state as bytes: the quorum's format level, checksum, gzip of JSON.
func (s *State) Snapshot() []byte {
	text := stateText{Quorum: s.quorum, Groups: make([]*Group, 0, len(s.groups))}
	for _, name := range slices.Sorted(maps.Keys(s.groups)) {
		text.Groups = append(text.Groups, s.groups[name])
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	err := errors.Join(json.NewEncoder(w).Encode(text), w.Close())
	if err != nil {
		panic(fmt.Sprintf("controller: snapshot: %v", err)) // plain data into memory
	}
	return append([]byte{byte(s.quorum.level())}, tablefile.Seal(packed.Bytes())...)
}

// Restore reads what Snapshot has written.
func Restore(data []byte) (*State, error) {
	if len(data) == 0 || data[0] == 0 {
		return nil, fmt.Errorf("snapshot of %d bytes: %w", len(data), ErrFormat)
	}
	if err := format.Level(data[0]).Check(); err != nil {
		return nil, fmt.Errorf("snapshot: %w: %w", ErrFormat, err)
	}
	packed, err := tablefile.Unseal(data[1:])
	if err != nil {
		return nil, fmt.Errorf("decode the controller's snapshot: %w", err)
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, fmt.Errorf("decode the controller's snapshot: %w", err)
	}
	var text stateText
	if err := json.NewDecoder(io.LimitReader(r, maxState)).Decode(&text); err != nil {
		return nil, fmt.Errorf("decode the controller's snapshot: %w", err)
	}
	if level := text.Quorum.level(); level != format.Level(data[0]) {
		return nil, fmt.Errorf("snapshot of storage format level %d marked as level %d: %w", level, data[0], ErrFormat)
	}
	s := NewState()
	s.quorum.Level, s.quorum.Fenced = text.Quorum.Level, text.Quorum.Fenced
	for _, g := range text.Groups {
		if g == nil || g.Replicas == nil {
			return nil, errors.New("the controller's snapshot has a broker group without replicas")
		}
		s.groups[g.Name] = g
	}
	s.quorum.Wanted, s.quorum.Learners = text.Quorum.Wanted, text.Quorum.Learners
	maps.Copy(s.quorum.Members, text.Quorum.Members)
	maps.Copy(s.quorum.Joined, text.Quorum.Joined)
	return s, nil
}

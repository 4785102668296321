package note

import (
	"encoding/json"
	"fmt"
	"iter"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/store/state"
)

// Key identifies a note. A subject ignores the fields that it does not need. For Member, QueueID
// numbers the members.
type Key = brokerapi.GroupQueue

// Range is the value of Pulled and Former.
type Range struct{ Low, High int64 }

type codec struct {
	encode func(value any) ([]byte, error)
	decode func(text []byte, pointer any) error
}

var (
	asJSON  = codec{json.Marshal, json.Unmarshal}
	asRange = codec{encodeRange, decodeRange}
)

func encodeRange(value any) ([]byte, error) {
	r := value.(Range)
	return fmt.Append(nil, r.Low, r.High), nil
}

func decodeRange(text []byte, pointer any) error {
	r := pointer.(*Range)
	_, err := fmt.Sscan(string(text), &r.Low, &r.High)
	return err
}

// noGroup is a name that no consumer group can have.
const noGroup = "(compaction)"

// AnyGroup is the group of a note that concerns all consumer groups of a topic. None can have this name.
const AnyGroup = "*"

// owners returns the topic and the group under which a note is stored.
func (s Subject) owners(k Key) (topic, group string) {
	switch subjects[s].lifetime {
	case withGroup:
		return state.Topic, k.Group
	case withTopic:
		return k.Topic, AnyGroup
	case withStore:
		return state.Topic, noGroup
	}
	return k.Topic, k.Group
}

// Text returns the stored form of a note, or "" if there is none. It does not allocate.
func (s Subject) Text(t *state.Tables, k Key) string {
	topic, group := s.owners(k)
	if subjects[s].numbered {
		return t.QueueNote(topic, group, subjects[s].name, k.QueueID)
	}
	return t.Note(topic, group, subjects[s].name)
}

// Has reports whether a note exists.
func (s Subject) Has(t *state.Tables, k Key) bool { return s.Text(t, k) != "" }

// Clear returns the change that ends a note. Its row stays, empty, for its lifetime.
func (s Subject) Clear(k Key) state.Change { return s.put(k, "") }

// Repeat returns the change that puts a note as it is now.
func (s Subject) Repeat(t *state.Tables, k Key) state.Change { return s.put(k, s.Text(t, k)) }

func (s Subject) put(k Key, text string) state.Change {
	topic, group := s.owners(k)
	name := subjects[s].name
	if subjects[s].numbered {
		name += strconv.Itoa(int(k.QueueID))
	}
	return state.NotePut(topic, group, name, text)
}

// parse returns the number in a stored name, if that is one of the subject.
func (s Subject) parse(name string) (number int32, ok bool) {
	digits, ok := strings.CutPrefix(name, subjects[s].name)
	if !ok || !subjects[s].numbered {
		return 0, ok && digits == ""
	}
	n, err := strconv.ParseInt(digits, 10, 32)
	return int32(n), err == nil
}

// IsPutBy reports whether a change puts a note of the subject.
func (s Subject) IsPutBy(c state.Change) bool {
	_, name, _ := strings.Cut(c.Group, "@")
	_, ok := s.parse(name)
	return ok && Is(c) && c.Filter.Expression != ""
}

// Is reports whether a change puts or clears a note.
func Is(c state.Change) bool { return c.Kind == state.KindFilterPut && strings.Contains(c.Group, "@") }

// GroupOf returns the consumer group of any change.
func GroupOf(c state.Change) string {
	if !Is(c) {
		return c.Group
	}
	group, _, _ := strings.Cut(c.Group, "@")
	return group
}

// Table holds the notes of one subject, whose values have the type T.
type Table[T any] struct {
	Subject
	// Malformed is the value of a note that cannot be decoded. It must err on the side of delivery.
	Malformed T
}

// Get returns a note, or the zero value and false if there is none.
func (n Table[T]) Get(t *state.Tables, k Key) (value T, ok bool) {
	text := n.Text(t, k)
	if text == "" {
		return value, false
	}
	return n.Decode(text), true
}

// Decode returns the value of a stored form.
func (n Table[T]) Decode(text string) (value T) {
	if subjects[n.Subject].codec.decode([]byte(text), &value) != nil {
		return n.Malformed
	}
	return value
}

// Put returns the change that replaces a note.
func (n Table[T]) Put(k Key, value T) state.Change {
	text, err := subjects[n.Subject].codec.encode(value)
	invariant.Check(err == nil, "a note cannot be encoded: %v", err)
	return n.put(k, string(text))
}

// Update is like Put, and reports whether the value differs from the stored one.
func (n Table[T]) Update(t *state.Tables, k Key, value T) (_ state.Change, differs bool) {
	c := n.Put(k, value)
	return c, c.Filter.Expression != n.Text(t, k)
}

// Keys yields the keys of the subject's notes, in no particular order.
func (s Subject) Keys(t *state.Tables) iter.Seq[Key] {
	return func(yield func(Key) bool) {
		more := true
		t.EachNote(func(topic, group, name string) {
			number, ok := s.parse(name)
			k := Key{Group: group, Topic: topic, QueueID: number}
			if more && ok && s.Has(t, k) {
				more = yield(k)
			}
		})
	}
}

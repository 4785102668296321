package content

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
)

const (
	maxConditionBytes = 4 << 10
	// maxNames is the number of bits in Tally.Present.
	maxNames = 64
)

// Filter selects messages by their content. It is immutable.
type Filter struct {
	search       *filter.Search // It is nil without a condition.
	paths        map[string]path
	bits         map[string]uint64
	members      map[string]bool // The first steps of the paths.
	text         string
	maxBodyBytes int
}

// NewFilter selects the messages that meet an SQL92 condition and whose body contains a text. Each
// may be empty. The filter reads no more than maxBodyBytes of a body.
func NewFilter(condition, text string, maxBodyBytes int) (_ *Filter, err error) {
	f := &Filter{
		paths: map[string]path{}, bits: map[string]uint64{}, members: map[string]bool{},
		text: text, maxBodyBytes: maxBodyBytes,
	}
	if condition == "" {
		return f, nil
	}
	if len(condition) > maxConditionBytes {
		return nil, fmt.Errorf("the condition is longer than %d bytes", maxConditionBytes)
	}
	f.search, err = filter.CompileSearch(condition)
	if e, ok := errors.AsType[*filter.CompileError](err); ok {
		return nil, fmt.Errorf("at character %d: %v", utf8.RuneCountInString(condition[:e.Pos])+1, e.Reason)
	}
	for i, name := range f.search.Names() {
		if i == maxNames {
			return nil, fmt.Errorf("the condition has more than %d names", maxNames)
		}
		f.bits[name] = 1 << i
		f.paths[name], err = parsePath(name)
		if err != nil {
			return nil, err
		}
		if steps := f.paths[name].steps; len(steps) > 0 {
			f.members[steps[0].key] = true
		}
	}
	return f, nil
}

// Tally counts what a filter has made of messages.
type Tally struct {
	Examined, Matched int64
	// These count the messages for which the filter could not tell.
	Damaged, TooLong, NotJSON, Incomparable int64
	// These have a bit for each name that a message has had, and for each that one has lacked.
	Present, Absent uint64
}

// Add adds another tally of the same filter.
func (t *Tally) Add(other Tally) {
	t.Examined += other.Examined
	t.Matched += other.Matched
	t.Damaged += other.Damaged
	t.TooLong += other.TooLong
	t.NotJSON += other.NotJSON
	t.Incomparable += other.Incomparable
	t.Present |= other.Present
	t.Absent |= other.Absent
}

// Examine returns the tally of one message, and the size of the body that it has read for that.
func (f *Filter) Examine(m *adminclient.Message) (_ Tally, bodyBytes int) {
	e := &examination{filter: f, message: m, tally: Tally{Examined: 1}}
	e.cause = &e.tally.Incomparable
	e.readBody = sync.OnceValue(e.read)
	e.document = sync.OnceValues(e.decode)
	if match, decided := e.decide(); match {
		e.tally.Matched++
	} else if !decided {
		*e.cause++
	}
	return e.tally, len(e.body.Data)
}

// examination reads and decodes the body of a message only if the filter asks for it.
type examination struct {
	filter   *Filter
	message  *adminclient.Message
	tally    Tally
	cause    *int64 // The count to which the message adds if it stays undecided.
	body     Body
	readBody func() (whole bool)
	document func() (_ any, ok bool)
}

func (e *examination) decide() (match, decided bool) {
	if e.filter.text != "" {
		contains := func(body string) bool { return strings.Contains(body, e.filter.text) }
		if whole := e.readBody(); !slices.ContainsFunc(withUnescaped(string(e.body.Data)), contains) {
			return false, whole
		}
	}
	if e.filter.search == nil {
		return true, true
	}
	return e.filter.search.Try(e.values)
}

func (e *examination) read() (whole bool) {
	var err error
	e.body, err = Read(e.message, e.filter.maxBodyBytes)
	if err != nil {
		e.cause = &e.tally.Damaged
	} else if !e.body.Whole {
		e.cause = &e.tally.TooLong
	}
	return e.body.Whole
}

// decode builds only those members of an object that the filter names. Building is most of the cost.
func (e *examination) decode() (document any, ok bool) {
	var members map[string]json.RawMessage
	if !decodeJSON(e.body.Data, &members) {
		ok = decodeJSON(e.body.Data, &document)
		if !ok {
			e.cause = &e.tally.NotJSON
		}
		return document, ok
	}
	object := map[string]any{}
	for key, raw := range members {
		var value any
		if e.filter.namesMember(key) && decodeJSON(raw, &value) {
			object[key] = value
		}
	}
	return object, true
}

func (f *Filter) namesMember(key string) bool { return f.members[key] || f.members["*"] }

func (e *examination) values(name string) (values []string, known bool) {
	switch p := e.filter.paths[name]; {
	case p.property != "":
		if text, ok := e.message.Properties[p.property]; ok {
			values = []string{text}
			if p.property == message.PropKeys {
				values = append(values, strings.Fields(text)...)
			}
		}
	case !e.readBody():
		return nil, false
	case len(p.steps) == 0:
		values = withUnescaped(string(e.body.Data))
	default:
		document, ok := e.document()
		if !ok {
			return nil, false
		}
		values = withUnescaped(follow(document, p.steps)...)
	}
	if len(values) > 0 {
		e.tally.Present |= e.filter.bits[name]
	} else {
		e.tally.Absent |= e.filter.bits[name]
	}
	return values, true
}

// Gaps says which messages of a tally could not be searched.
func (f *Filter) Gaps(t Tally) (sentences []string) {
	add := func(n int64, format string, args ...any) {
		if n > 0 {
			sentences = append(sentences, fmt.Sprintf(format, append(args, n)...))
		}
	}
	add(t.Damaged, "bodies that cannot be decompressed: %d")
	add(t.TooLong, "bodies that are longer than %d MiB: %d", f.maxBodyBytes>>20)
	add(t.NotJSON, "bodies that are not JSON, or nested too deeply: %d")
	add(t.Incomparable, "messages whose values cannot be compared, such as a text with a number: %d")
	return sentences
}

// Hints names the fields and properties that no message of a tally without matches has had.
func (f *Filter) Hints(t Tally) (sentences []string) {
	if f.search == nil || t.Matched > 0 {
		return nil
	}
	for _, name := range f.search.Names() {
		property := f.paths[name].property
		switch meant := nearest.Of(property, []string{message.PropTags, message.PropKeys}); {
		case t.Absent&^t.Present&f.bits[name] == 0:
		case property == "":
			sentences = append(sentences, fmt.Sprintf("the field %q was not found", name))
		case meant != "" && meant != property:
			sentences = append(sentences, fmt.Sprintf("the property %q was not found; try %s", property, meant))
		default:
			sentences = append(sentences,
				fmt.Sprintf("the property %q was not found; a JSON field is body.NAME, and a text is 'TEXT'", property))
		}
	}
	return sentences
}

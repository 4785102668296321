// Package history records who has changed what on a broker group, and from which value.
//
// The guard of package rpc names the subjects of a request, and the Service compares their values before
// and after it. The resulting entries are rows of the replicated state, so they outlive retention and
// reach a new replica with its snapshot. They follow the change in the log, in a record of their own. So
// that a crash between the two hides no change, an intent precedes it.
//
//	subject.go  subjects, their values, and the differences between those
//	entry.go    the entries that the differences of one request make
//	index.go    which entries give way to new ones
//	service.go  observing a request, and reading
//	intent.go   the entries that stand for a request until its outcome is stored
//	write.go    storing entries, at once or when a master can
//	spool.go    the file in which entries wait for that
package history

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

const (
	// maxTextBytes bounds a name, a key or a value.
	maxTextBytes = 512
	// maxChangeBytes bounds the keys and values of one subject.
	maxChangeBytes = 16 << 10
	// secretMark begins a value that is compared, but never shown.
	secretMark = "\x00secret "
)

// Values describes a subject. It is nil if the subject does not exist.
type Values map[string]string

// Outcome returns the values of a subject before and after a request.
type Outcome func(succeeded bool) (before, after Values)

// Subject is something that a request may change.
type Subject struct {
	// Name begins with a kind of adminext, and Topic is that of adminext.Event.
	Name, Topic string
	// Watch is called before the request, and its result afterwards. If it is nil, the effect has no
	// values, and every request that succeeds makes an event.
	Watch func() Outcome
	// Restricted is set if only those who may inspect the cluster may see the event.
	Restricted bool
}

// Comparing returns a Subject.Watch that reads the values before and after the request.
func Comparing(read func() Values) func() Outcome {
	return func() Outcome {
		before := read()
		return func(bool) (Values, Values) { return before, read() }
	}
}

// Secret returns a value of which an event shows only that it has changed.
func Secret(value string) string { return secretMark + value }

// Fields returns the fields of a struct under their JSON names, or nil for a nil pointer. The keys of
// nested structs and maps follow a dot. Fields with the given keys are left out.
func Fields[T any](v *T, without ...string) Values {
	if v == nil {
		return nil
	}
	values := Values{}
	values.add("", reflect.ValueOf(v))
	for _, key := range without {
		delete(values, key)
	}
	return values
}

func (values Values) add(key string, v reflect.Value) {
	below := func(name string) string { return strings.Trim(key+"."+name, ".") }
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			values.add(key, v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
				values.add(below(name), v.Field(i))
			}
		}
	case reflect.Map:
		for k, item := range v.Seq2() {
			values.add(below(fmt.Sprint(k)), item)
		}
	case reflect.Slice:
		if v.Len() > 0 {
			values[key] = fmt.Sprint(v)
		}
	default:
		values[key] = fmt.Sprint(v)
	}
}

// difference is what a request has done to one subject.
type difference struct {
	Subject
	action  adminext.Action
	changes []adminext.ValueChange
	omitted int
}

// compare returns the difference between two sets of values. Its action is empty if there is none.
func compare(s Subject, before, after Values) difference {
	d := difference{Subject: s, action: adminext.Changed}
	switch {
	case before == nil && after != nil:
		d.action = adminext.Created
	case before != nil && after == nil:
		d.action = adminext.Deleted
	case maps.Equal(before, after):
		return difference{}
	}
	keys := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	slices.SortFunc(keys, compareKeys)
	size := 0
	for _, key := range slices.Compact(keys) {
		if before[key] == after[key] {
			continue
		}
		c := adminext.ValueChange{Key: clip(key), Old: shown(before[key]), New: shown(after[key])}
		size += len(c.Key) + len(c.Old) + len(c.New)
		if size > maxChangeBytes {
			d.omitted++
		} else {
			d.changes = append(d.changes, c)
		}
	}
	return d
}

// compareKeys orders keys by their text, and those that differ only in a final number by that.
func compareKeys(a, b string) int {
	const digits = "0123456789"
	if c := strings.Compare(strings.TrimRight(a, digits), strings.TrimRight(b, digits)); c != 0 {
		return c
	}
	if len(a) != len(b) {
		return len(a) - len(b)
	}
	return strings.Compare(a, b)
}

func shown(value string) string {
	if strings.HasPrefix(value, secretMark) {
		return conf.Mask
	}
	return clip(value)
}

func clip(text string) string {
	if len(text) > maxTextBytes {
		text = text[:maxTextBytes] + "…"
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}

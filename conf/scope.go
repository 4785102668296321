package conf

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// Scope says whose value a key of a broker is.
type Scope string

// The values of the tag scope.
const (
	// ProcessScope is for identity, addresses, paths, limits of the machine and secrets. The file keeps them.
	ProcessScope Scope = "process"
	// GroupScope is for the keys that change what clients get. The log of the broker group keeps them.
	GroupScope Scope = "group"
)

var groupKeys = sync.OnceValue(func() map[string]Key {
	keys := map[string]Key{}
	for _, k := range Keys(&Broker{}) {
		if k.Scope == GroupScope {
			keys[k.Name] = k
		}
	}
	return keys
})

// GroupKey returns a key of a broker, if it has GroupScope.
func GroupKey(name string) (Key, bool) {
	k, ok := groupKeys()[name]
	return k, ok
}

// GroupValues returns the values of the keys with GroupScope. Equal values have equal texts.
func (b *Broker) GroupValues() map[string]string {
	values := map[string]string{}
	for name, k := range groupKeys() {
		values[name] = sharedText(b, k)
	}
	return values
}

// With returns a copy of b with other values for keys of GroupScope. It fails for any other key,
// and for a value that is malformed or contradicts the rest.
func (b *Broker) With(values map[string]string) (*Broker, error) {
	next := *b
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if k, ok := GroupKey(name); !ok {
			errs = append(errs, fmt.Errorf("%s: not a setting of the broker group", quoteOdd(name)))
		} else if !setShared(&next, k, values[name]) {
			errs = append(errs, &ValueError{"update", 0, name, values[name], k.Want()})
		}
	}
	if err := errors.Join(append(errs, next.check())...); err != nil {
		return nil, err
	}
	return &next, nil
}

// allAckKey has a third value in a DLedger group: while it is not given, the group's age decides.
// Replicas share that as the empty text.
const allAckKey = "allAckInSyncStateSet"

// sharedText returns the value of a key in the form that replicas share.
func sharedText(c Component, k Key) string {
	if b, ok := c.(*Broker); ok && k.Name == allAckKey && b.EnableDLegerCommitLog && !b.AllAckGiven {
		return ""
	}
	return k.text(reflect.ValueOf(c).Elem())
}

// setShared is the reverse of sharedText. It reports false for a malformed value.
func setShared(c Component, k Key, text string) bool {
	if b, ok := c.(*Broker); ok && k.Name == allAckKey && strings.TrimSpace(text) == "" {
		b.AllAckInSyncStateSet = true
		b.AllAckGiven = false
		return true
	}
	noteGiven(c, k.Name)
	return k.set(reflect.ValueOf(c).Elem(), text)
}

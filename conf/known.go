package conf

import (
	_ "embed"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/castor-mq/castor/internal/base/nearest"
)

//go:embed javakeys.txt
var javaKeysText string

// JavaKey is a configuration key of Apache RocketMQ 5.5.1.
type JavaKey struct {
	Class, Name string
	// Type is the Java type.
	Type string
	// Default is Java's default; Null tells that it is null.
	Default string
	Null    bool
	// Important marks the keys that -m shows.
	Important bool
}

var javaKeys = sync.OnceValue(func() []JavaKey {
	var out []JavaKey
	for line := range strings.Lines(javaKeysText) {
		if line = strings.TrimSuffix(line, "\n"); strings.HasPrefix(line, "#") {
			continue
		}
		parts := append(strings.SplitN(line, " ", 4), "")
		name, important := strings.CutPrefix(parts[1], "*")
		k := JavaKey{Class: parts[0], Name: name, Type: parts[2], Default: parts[3], Important: important}
		if k.Default == "null" {
			k.Default, k.Null = "", true
		}
		out = append(out, k)
	}
	return out
})

// catalogue is everything that is known about the keys of one component's file.
type catalogue struct {
	declared map[string]Key
	java     map[string]JavaKey // keys of the component's classes, declared or not
	foreign  map[string]JavaKey // keys of other classes
}

// catalogues holds the catalogue of each type of component. Nothing changes one.
var catalogues sync.Map

func newCatalogue(c Component) catalogue {
	if cat, ok := catalogues.Load(reflect.TypeOf(c)); ok {
		return cat.(catalogue)
	}
	cat := catalogue{declared: map[string]Key{}, java: map[string]JavaKey{}, foreign: map[string]JavaKey{}}
	for _, k := range Keys(c) {
		cat.declared[k.Name] = k
	}
	own := c.classes()
	for _, k := range javaKeys() {
		switch {
		case !slices.Contains(own.listed, k.Class) && !slices.Contains(own.accepted, k.Class):
			cat.foreign[k.Name] = k
		case cat.java[k.Name].Class == "": // of two classes with one key, the first in javakeys.txt counts
			cat.java[k.Name] = k
		}
	}
	catalogues.Store(reflect.TypeOf(c), cat)
	return cat
}

// Unsupported returns the Java keys that c's file may hold and that no struct declares, ordered by class and key.
func Unsupported(c Component) []JavaKey {
	cat := newCatalogue(c)
	var out []JavaKey
	for name, k := range cat.java {
		if _, ok := cat.declared[name]; !ok {
			out = append(out, k)
		}
	}
	slices.SortFunc(out, func(a, b JavaKey) int {
		return strings.Compare(a.Class+" "+a.Name, b.Class+" "+b.Name)
	})
	return out
}

// nearest returns the known key that is most like name, or "" if none is like it.
func (cat catalogue) nearest(name string) string {
	return nearest.Of(name, slices.AppendSeq(slices.Collect(maps.Keys(cat.declared)), maps.Keys(cat.java)))
}

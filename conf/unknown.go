package conf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
)

// maxUnknownBytes bounds UnknownKeys, which must fit into a proxy's announcement.
const maxUnknownBytes = 120

// Leftovers has no keys. It is what Load could not use.
type Leftovers struct {
	// UnknownKeys lists, with commas, the given keys that no server of Castor or Apache RocketMQ has. A
	// line that resembles no setting may be part of a secret, and is listed by its number. A long
	// list ends in "...".
	UnknownKeys string
}

func (l *Leftovers) leftovers() *Leftovers { return l }

func noteUnknown(c Component, report *Report) {
	holder, ok := c.(interface{ leftovers() *Leftovers })
	if !ok {
		return
	}
	var names []string
	for _, f := range report.Findings {
		if f.Kind != Unknown || f.Key == "<!--" || anyServerKnows(f.Key) {
			continue
		}
		name := f.Key
		isOdd := func(r rune) bool { return r != '.' && rocketmq.IllegalInName(r) }
		mayBeSecret := f.Line > 0 && newCatalogue(c).nearest(name) == ""
		if mayBeSecret || strings.ContainsFunc(name, isOdd) {
			name = fmt.Sprintf("(line %d)", f.Line)
		}
		names = append(names, name)
		if len(strings.Join(names, ", ")) > maxUnknownBytes {
			names[len(names)-1] = "..."
			break
		}
	}
	holder.leftovers().UnknownKeys = strings.Join(names, ", ")
}

func anyServerKnows(key string) bool {
	return slices.ContainsFunc([]Component{&Broker{}, &Namesrv{}, &Controller{}, &Proxy{}, &Container{}},
		func(c Component) bool {
			cat := newCatalogue(c)
			return cmp.Or(cat.declared[key].Name, cat.java[key].Name, cat.foreign[key].Name) != ""
		})
}

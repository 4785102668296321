package conf

import (
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Effect is what the harmful change of a key does.
type Effect string

// The effects. A key whose harm is a lesser one has none.
const (
	// Deletes means that messages are deleted which would otherwise be kept.
	Deletes Effect = "deletes"
	// Hastens means that messages which have expired are deleted sooner.
	Hastens Effect = "hastens"
	// Refuses means that requests can fail which would otherwise succeed.
	Refuses Effect = "refuses"
	// Discards means that open transactions are given up sooner.
	Discards Effect = "discards"
)

// Harm says which change of a key does harm. Its zero value means that this is unknown.
//
// The tag has a direction, which may be followed by the Effect, and then by "either" if the opposite change
// has a risk too. The direction is the harmful value, or one of these:
//
//	none    No change does harm.
//	lower   The number falls. A negative one stands for no limit.
//	more    The list of hours gains one.
//	rights  The permission to read or to write is taken away.
type Harm struct {
	Effect    Effect
	direction string
	either    bool
}

func parseHarm(tag string) Harm {
	direction, rest, _ := strings.Cut(tag, ",")
	effect, either := strings.CutSuffix(rest, ",either")
	return Harm{Effect(effect), direction, either}
}

// Removes reports whether the harmful change removes messages.
func (h Harm) Removes() bool { return h.Effect == Deletes || h.Effect == Hastens }

// Milder returns the next value of a key, without the harm that it would do after the former one.
func (h Harm) Milder(former, next string) string {
	const readAndWrite = 6
	var harms bool
	switch h.direction {
	case "", "none":
	case "lower":
		harms = uint64(numberIn(next)) < uint64(numberIn(former))
	case "rights":
		harms = numberIn(former)&^numberIn(next)&readAndWrite != 0
	case "more":
		common := slices.DeleteFunc(split(next, ";"), func(hour string) bool {
			isSame := func(other string) bool { return numberIn(other) == numberIn(hour) }
			return !slices.ContainsFunc(split(former, ";"), isSame)
		})
		if len(common) < len(split(next, ";")) {
			return strings.Join(common, ";")
		}
	default:
		harms = next == h.direction && former != ""
	}
	if harms {
		return former
	}
	return next
}

// IsDone reports whether a change of the key is known to do harm.
func (h Harm) IsDone(former, next string) bool { return h.Milder(former, next) != next }

// IsExcluded reports whether a change of the key is known to be harmless.
func (h Harm) IsExcluded(former, next string) bool {
	if h.direction == "lower" && !h.Removes() && min(numberIn(former), numberIn(next)) <= 0 {
		return false // A limit of 0 or less may stand for none.
	}
	isReverse := !h.either && h.IsDone(next, former)
	return h.direction == "none" || isReverse
}

func numberIn(text string) int64 {
	n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return n
}

var retentionKeys = sync.OnceValue(func() []Key {
	return slices.DeleteFunc(Keys(&Broker{}), func(k Key) bool { return !k.Harm.Removes() })
})

// WithRetention returns a copy of b in which each key whose harm removes messages has the value that choose
// returns. A malformed value changes nothing.
func (b *Broker) WithRetention(choose func(k Key, present string) string) *Broker {
	next := *b
	for _, k := range retentionKeys() {
		setShared(&next, k, choose(k, sharedText(b, k)))
	}
	return &next
}

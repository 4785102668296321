// Package identity decides who belongs to a controller quorum, to a broker group and to a broker name.
// It is pure. Package record stores what it needs, and docs/internals/identity.md describes the whole.
//
// A history is all that descends from one founding. The rule has three parts:
//
//  1. Each founding draws a random id, which every server of that history records.
//  2. A server that has no id takes the id of those who admit it.
//  3. Servers whose ids [Differ] share nothing, and each records a [Conflict] until an operator dismisses it.
//
// Names and addresses never show that two servers belong together. Terms, epochs and offsets compare
// only within one history.
package identity

import (
	"math"
	"math/rand/v2"
)

// Unknown is the id of a server that has no history yet, or whose release states none.
const Unknown = 0

// Draw returns the id of a new history. It fits an int64.
func Draw() uint64 { return 1 + rand.Uint64N(math.MaxInt64) }

// Differ reports whether two ids are known to stand for two histories.
func Differ(a, b uint64) bool { return a != Unknown && b != Unknown && a != b }

package filter

import (
	"maps"
	"math"
	"reflect"
	"slices"
)

// maxProofSteps bounds the work of Covers.
const maxProofSteps = 4096

// Covers reports whether e is known to match every message that o matches, unless the evaluation of e fails. It follows
// AND, OR, lists of texts and bounds of numbers. If it finds no proof, it reports false.
func (e *Expr) Covers(o *Expr) bool {
	p := proof{steps: maxProofSteps}
	return p.covers(e.root, o.root)
}

// proof counts the steps that are left.
type proof struct{ steps int }

// covers reports whether wide is true whenever narrow is.
func (p *proof) covers(wide, narrow node) bool {
	p.steps--
	if p.steps < 0 {
		return false
	}
	coveredByWide := func(term node) bool { return p.covers(wide, term) }
	coversNarrow := func(term node) bool { return p.covers(term, narrow) }
	if terms := alternatives(narrow); terms != nil {
		return all(terms, coveredByWide)
	}
	switch w := wide.(type) {
	case *logic:
		if isAnd := !w.decisive; isAnd {
			return all(w.terms, coversNarrow)
		}
		if slices.ContainsFunc(w.terms, coversNarrow) { // One term of an OR is enough.
			return true
		}
	case *member:
		if n, ok := narrow.(*equal); ok {
			if c, ok := n.right.(*constant); ok && c.value.kind == kindText && reflect.DeepEqual(n.left, w.of) {
				_, listed := w.list[c.value.str]
				return listed != w.invert
			}
		}
	case *compare:
		if n, ok := narrow.(*compare); ok && w.coversRange(n) {
			return true
		}
	case *search:
		if n, ok := narrow.(*search); ok {
			return w.pattern == n.pattern && w.invert == n.invert && reflect.DeepEqual(w.of, n.of) &&
				reflect.ValueOf(w.test).Pointer() == reflect.ValueOf(n.test).Pointer()
		}
	}
	// An OR was taken apart above, so this is an AND. It is covered if any of its terms is.
	if n, ok := narrow.(*logic); ok {
		return slices.ContainsFunc(n.terms, coveredByWide)
	}
	return reflect.DeepEqual(wide, narrow)
}

// alternatives returns the terms of OR, or a comparison for each text of IN. It returns nil for other nodes.
func alternatives(n node) (terms []node) {
	if or, ok := n.(*logic); ok && or.decisive {
		return or.terms
	}
	if in, ok := n.(*member); ok && !in.invert && len(in.list) <= maxProofSteps {
		for _, text := range slices.Sorted(maps.Keys(in.list)) {
			terms = append(terms, &equal{left: in.of, right: &constant{value{kind: kindText, str: text}}})
		}
	}
	return terms
}

// These are indexes of compare.accepts. The third is for a greater operand.
const (
	whenLess  = 0
	whenEqual = 1
)

// coversRange reports whether both bound one operand on the same side, and n lets more numbers through than o.
func (n *compare) coversRange(o *compare) bool {
	wide, isConstant := n.right.(*constant)
	narrow, alsoConstant := o.right.(*constant)
	boundSameSide := n.accepts[whenLess] == o.accepts[whenLess]
	if !isConstant || !alsoConstant || !boundSameSide || !reflect.DeepEqual(n.left, o.left) {
		return false
	}
	if wide.value != narrow.value && !ordersAlike(wide.value, narrow.value) {
		return false
	}
	// If n accepts the bound of o, it accepts all that lies within that. Otherwise it covers only a
	// comparison that excludes the same bound, as x < 5 covers x < 5.
	sign := compareNumbers(narrow.value, wide.value)
	acceptsNarrowBound := n.accepts[whenEqual+sign]
	excludesSameBound := sign == 0 && !o.accepts[whenEqual]
	return acceptsNarrowBound || excludesSameBound
}

// ordersAlike reports whether the order of two different bounds carries over to the properties that are compared with
// them. A double rounds large whole numbers, and only a double tells the two zeros apart.
func ordersAlike(a, b value) bool {
	largest := max(math.Abs(a.asDouble()), math.Abs(b.asDouble()))
	return 0 < largest && largest < 1<<53
}

func all(terms []node, test func(node) bool) bool {
	return !slices.ContainsFunc(terms, func(term node) bool { return !test(term) })
}

package filter

import (
	"cmp"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// Search is a selector with which a tool searches stored messages. It is immutable. Unlike in an Expr:
//
//   - A name may have any letters and a path, as in body.items[0]['unit price'].
//   - A name may have several values. A comparison holds if it holds for one of them.
//   - Numbers are compared by all their digits, texts have an order, and IN takes numbers.
//   - A comparison that cannot be made does not end the evaluation.
//   - A text may have double quotes, and == and != are accepted.
type Search struct {
	root  node
	names []string
}

// CompileSearch parses and checks a search. Every error is a *CompileError.
func CompileSearch(text string) (*Search, error) {
	if err := checkSize(text); err != nil {
		return nil, err
	}
	s := &Search{}
	expr, err := parse(&parser{scanner: newScanner(strings.Clone(text)), search: s})
	if err != nil {
		return nil, err
	}
	s.root = expr.root
	return s, nil
}

// Names returns each name of the search once, as it is written.
func (s *Search) Names() []string { return slices.Clone(s.names) }

// Try evaluates the search. A name without values is null. ok is false if the result depends on
// values that are not known, or that cannot be compared.
func (s *Search) Try(values func(name string) (_ []string, known bool)) (match, ok bool) {
	v := lookup(values).eval(s.root)
	return v.is(true), v.kind != kindFailed
}

// anyValue is a predicate of a search. Only a lookup can evaluate it.
type anyValue struct {
	of   node
	test func(value) value
}

func (*anyValue) eval(Properties) value { return value{kind: kindFailed} }

// lookup gives the values of one message.
type lookup func(name string) (values []string, known bool)

func (l lookup) eval(n node) value {
	switch n := n.(type) {
	case *logic:
		return combine(n.decisive, n.terms, l.eval)
	case *not:
		v := l.eval(n.of)
		if v.void() {
			return v
		}
		return truthValue(v.is(false))
	case *bare:
		return l.pairs(n.of, &constant{truthValue(true)}, same)
	case *equal:
		if c, ok := n.right.(*constant); !ok || c.value.kind != kindNull {
			return l.pairs(n.left, n.right, same)
		}
		v := l.operand(n.left)[0]
		if v.kind == kindFailed {
			return v
		}
		return truthValue(v.kind == kindNull)
	case *compare:
		return l.pairs(n.left, n.right, func(a, b value) value { return inOrder(n.accepts, a, b) })
	case *anyValue:
		return testAny(l.operand(n.of), n.test)
	}
	return n.(*constant).value
}

// operand returns at least one value. A null or a failed value is the only one.
func (l lookup) operand(n node) []value {
	name, ok := n.(*property)
	if !ok {
		return []value{l.eval(n)}
	}
	texts, known := l(name.name)
	if !known {
		return []value{{kind: kindFailed}}
	}
	values := make([]value, max(len(texts), 1))
	for i, text := range texts {
		values[i] = value{kind: kindText, str: text}
	}
	return values
}

// pairs tests each value of one operand against each of the other.
func (l lookup) pairs(left, right node, test func(a, b value) value) value {
	const maxShorterList = 100 // It keeps the work linear in the size of the message.
	as := l.operand(left)
	bs := l.operand(right)
	if min(len(as), len(bs)) > maxShorterList {
		return value{kind: kindFailed}
	}
	return testAny(as, func(a value) value { return testAny(bs, func(b value) value { return test(a, b) }) })
}

func testAny(values []value, test func(value) value) value {
	if values[0].void() {
		return values[0]
	}
	return combine(true, values, test)
}

// combine is OR if decisive is true, and otherwise AND. A failure counts only if no item decides.
func combine[T any](decisive bool, items []T, eval func(T) value) value {
	result := truthValue(!decisive)
	for _, item := range items {
		v := eval(item)
		if v.is(decisive) {
			return v
		}
		if v.void() && result.kind != kindFailed {
			result = v
		}
	}
	return result
}

func same(a, b value) value {
	switch {
	case a.kind == kindBool && b.kind == kindBool:
		return truthValue(a.num == b.num)
	case a.kind == kindBool:
		return truthValue(strings.EqualFold(b.str, strconv.FormatBool(a.is(true))))
	case b.kind == kindBool:
		return same(b, a)
	case a.kind == kindText && b.kind == kindText:
		return truthValue(a.str == b.str)
	}
	return inOrder(accepts{false, true, false}, a, b)
}

// inOrder compares two values as numbers if both read as numbers, or else as texts if both are texts.
func inOrder(wanted accepts, a, b value) value {
	order, ok := compareDigits(a.str, b.str)
	if !ok {
		if a.kind != kindText || b.kind != kindText {
			return value{kind: kindFailed}
		}
		order = strings.Compare(a.str, b.str)
	}
	return truthValue(wanted[1+order])
}

// compareDigits orders two decimal numbers exactly, if they are in the range of a double.
func compareDigits(a, b string) (order int, ok bool) {
	const maxDigits = 1000
	if max(len(a), len(b)) > maxDigits || strings.Trim(a+b, "0123456789+-.eE") != "" {
		return 0, false
	}
	x, errX := strconv.ParseFloat(a, 64)
	y, errY := strconv.ParseFloat(b, 64)
	if errX != nil || errY != nil {
		return 0, false
	}
	if x != y || x == 0 { // A zero can have an exponent that is too large for a fraction.
		return cmp.Compare(x, y), true
	}
	exactX, okX := new(big.Rat).SetString(a)
	exactY, okY := new(big.Rat).SetString(b)
	if !okX || !okY {
		return 0, false
	}
	return exactX.Cmp(exactY), true
}

package filter

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// searchName matches a name with a path. The grammar has no subtraction, so a hyphen is part of it.
var searchName = sync.OnceValue(func() *regexp.Regexp {
	const quoted = `(?:'[^']*')+|(?:"[^"]*")+`
	return regexp.MustCompile(`^[\pL_$](?:\.(?:` + quoted + `)|\[(?:` + quoted + `|[^\]\s]*)\]|[\pL\pM\pN_$@.-])*`)
})

// nextOfSearch is next with the further tokens of a search.
func (s scanner) nextOfSearch(pos int) token {
	pos = s.skip(pos)
	rest := s.text[pos:]
	switch name := searchName().FindString(rest); {
	case strings.EqualFold(name, "LIKE"):
		return token{symbol: symBad, text: "use CONTAINS, STARTSWITH or ENDSWITH instead of LIKE", pos: pos, end: pos}
	case name != "" && !keywords[strings.ToUpper(name)]:
		return s.token(symName, pos, len(name))
	case strings.HasPrefix(rest, "!="):
		return s.token("<>", pos, 2)
	case strings.HasPrefix(rest, "=="):
		return s.token("=", pos, 2)
	case strings.HasPrefix(rest, `"`):
		text, _, ended := strings.Cut(rest[1:], `"`)
		if !ended {
			return token{symbol: symBad, text: "string without end", pos: pos, end: pos}
		}
		t := s.token(symString, pos, len(text)+2)
		t.text = "'" + strings.ReplaceAll(text, "'", "''") + "'"
		return t
	}
	return s.next(pos)
}

// searchUnary is unary for a search. As in SQL, NOT applies to a whole comparison.
func (p *parser) searchUnary() node {
	switch t := p.token; t.symbol {
	case "NOT":
		p.advance()
		return &not{of: p.condition(t.pos, p.equality())}
	case "+", "-":
		p.advance()
		return p.exactNumber(t.text)
	case symDecimal, symFloat:
		return p.exactNumber("")
	case symName:
		if !slices.Contains(p.search.names, t.text) {
			p.search.names = append(p.search.names, t.text)
		}
	}
	return p.primary()
}

// exactNumber takes a number, and keeps its digits instead of its value.
func (p *parser) exactNumber(sign string) node {
	if p.token.symbol != symDecimal && p.token.symbol != symFloat {
		return p.unexpected("a number")
	}
	t := p.advance()
	digits := sign + strings.TrimRight(t.text, "lL")
	if _, err := strconv.ParseFloat(digits, 64); err != nil {
		return p.fail(t.pos, "number outside the range of a double")
	}
	return &constant{value{kind: kindDouble, str: digits}}
}

// searchPredicate is predicate for a search. An inverted predicate holds if no value passes it.
func (p *parser) searchPredicate(op token, left node, inverted bool) node {
	n := &anyValue{of: left}
	switch contains := searches[op.symbol]; {
	case op.symbol == "BETWEEN":
		low := p.literal()
		p.expect("AND")
		high := p.literal()
		if inOrder(orders[">"], low, high).is(true) {
			return p.fail(op.pos, "the lower bound is above the upper bound")
		}
		n.test = func(v value) value {
			if above := inOrder(orders[">="], v, low); !above.is(true) {
				return above
			}
			return inOrder(orders["<="], v, high)
		}
	case op.symbol == "IN":
		var list []value
		p.expect("(")
		for more := true; more; more = p.accept(",") {
			list = append(list, p.literal())
		}
		p.expect(")")
		n.test = func(v value) value { return combine(true, list, func(w value) value { return same(v, w) }) }
	case contains != nil:
		pattern := p.str()
		n.test = func(v value) value { return truthValue(contains(v.str, pattern)) }
	default:
		return p.fail(op.pos, "expected BETWEEN, IN, CONTAINS, STARTSWITH or ENDSWITH after NOT")
	}
	if inverted {
		return &not{of: n}
	}
	return n
}

func (p *parser) literal() value {
	pos := p.token.pos
	c, ok := p.unary().(*constant)
	if !ok || c.value.kind == kindNull {
		p.fail(pos, "expected a number, or a text in quotes")
		return value{}
	}
	return c.value
}

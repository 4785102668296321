package content

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// path is what a name of a filter stands for: a property, or else a place in the body.
type path struct {
	property string
	steps    []step // Without steps it is the text of the whole body.
}

// step leads to a member of an object, or to elements of an array.
type step struct {
	key string // For an array it may be an index. A negative one counts from the end.
	all bool
}

var stepSyntax = sync.OnceValue(func() *regexp.Regexp {
	const quoted = `(?:'[^']*')+|(?:"[^"]*")+`
	return regexp.MustCompile(`^(?:\.(` + quoted + `|[^.\['"]+)|\[(` + quoted + `|-?\d+|\*)\])`)
})

func parsePath(name string) (p path, _ error) {
	end := strings.IndexAny(name+".", ".[")
	isBody := strings.EqualFold(name[:end], "body") || name[:end] == "$"
	isQualified := strings.HasPrefix(name, "properties.") || strings.HasPrefix(name, "properties[")
	if !isBody && !isQualified {
		if strings.ContainsAny(name, `['"`) {
			return p, fmt.Errorf("a property has no parts; for a field of the body write body.%.30s", name)
		}
		return path{property: name}, nil
	}
	var keys []string
	for rest := name[end:]; rest != ""; {
		found := stepSyntax().FindStringSubmatch(rest)
		if found == nil {
			return p, fmt.Errorf("expected .name, ['name'], [0] or [*], found %.30q", rest)
		}
		rest = rest[len(found[0]):]
		key := cmp.Or(found[1], found[2])
		if quote := key[:1]; quote == "'" || quote == `"` {
			key = strings.ReplaceAll(key[1:len(key)-1], quote+quote, quote)
		}
		keys = append(keys, key)
		p.steps = append(p.steps, step{key: key, all: found[2] == "*"})
	}
	if isBody {
		return p, nil
	}
	if keys[0] == "" {
		return p, fmt.Errorf("%.30q names no property", name)
	}
	return path{property: strings.Join(keys, ".")}, nil
}

// follow returns the texts at the end of a path. As in SQL/JSON, an array stands for its elements.
func follow(document any, steps []step) (texts []string) {
	values := []any{document}
	for _, s := range steps {
		var next []any
		for _, v := range values {
			next = s.appendFrom(next, v)
		}
		values = next
	}
	for _, v := range values {
		elements, _ := v.([]any)
		if len(elements) == 0 {
			elements = []any{v}
		}
		for _, element := range elements {
			if text, ok := element.(string); ok {
				texts = append(texts, text)
			} else if element != nil {
				texts = append(texts, encodeJSON(element))
			}
		}
	}
	return texts
}

func (s step) appendFrom(dst []any, v any) []any {
	elements, isArray := v.([]any)
	if !isArray {
		elements = []any{v}
	}
	if s.all {
		return append(dst, elements...)
	}
	if i, err := strconv.Atoi(s.key); err == nil && isArray {
		if i < 0 {
			i += len(elements)
		}
		if i < 0 || i >= len(elements) {
			return dst
		}
		return append(dst, elements[i])
	}
	for _, element := range elements {
		if object, ok := element.(map[string]any); ok {
			dst = append(dst, object[s.key])
		}
	}
	return dst
}

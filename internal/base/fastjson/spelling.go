package fastjson

import (
	"reflect"
	"strings"
)

// Spells reports whether key is a loose spelling of name. As in JavaBeanDeserializer.smartMatch of
// fastjson 1, which RocketMQ used up to 5.3, the case of ASCII letters does not count, and neither
// do underscores and hyphens.
func Spells[T string | []byte](key T, name string) bool {
	var i, j int
	for {
		for i < len(key) && isFiller(key[i]) {
			i++
		}
		for j < len(name) && isFiller(name[j]) {
			j++
		}
		if i == len(key) || j == len(name) {
			return i == len(key) && j == len(name)
		}
		if lower(key[i]) != lower(name[j]) {
			return false
		}
		i++
		j++
	}
}

func isFiller(c byte) bool { return c == '_' || c == '-' }

func lower(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c - 'A' + 'a'
	}
	return c
}

// maxSpelling bounds the keys that are compared with each name of a struct.
const maxSpelling = 128

// spelledAs returns the first field whose name key spells loosely. The name of a boolean may also
// follow "is".
func (p *plan) spelledAs(key string) (field, bool) {
	if len(key) > maxSpelling {
		return field{}, false
	}
	for _, f := range p.fields {
		if Spells(key, f.name) {
			return f, true
		}
	}
	if rest, ok := strings.CutPrefix(key, "is"); ok {
		for _, f := range p.fields {
			if f.isBool && Spells(rest, f.name) {
				return f, true
			}
		}
	}
	return field{}, false
}

// spellOutBool returns the word for a letter that fastjson 1 takes as a boolean, or else text.
func spellOutBool(text string) string {
	switch strings.ToLower(text) {
	case "t", "y":
		return "true"
	case "f", "n":
		return "false"
	}
	return text
}

func isBool(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.Kind() == reflect.Bool
}

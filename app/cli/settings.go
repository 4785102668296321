package cli

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/typed"
)

// Setting is a line of a host's file or of a profile. Its value has no blanks around it.
type Setting struct {
	conf.Property
	File string

	written string // The first line of the setting, with its escapes.
}

var lineEnd = regexp.MustCompile(`\r\n|\r|\n`)

// ParseSettings reads the text of the named file. It fails for each line that changes the value of an earlier one.
func ParseSettings(name string, text []byte) (settings []Setting, _ error) {
	properties, err := conf.ParseProperties(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	lines := lineEnd.Split(string(text), -1)
	var conflicts []error
	indexes := map[string]int{}
	for _, p := range properties {
		p.Value = strings.TrimSpace(p.Value)
		s := Setting{Property: p, File: name, written: lines[p.Line-1]}
		if i, twice := indexes[p.Key]; !twice {
			indexes[p.Key] = len(settings)
			settings = append(settings, s)
		} else if earlier := settings[i]; earlier.Value != s.Value {
			conflicts = append(conflicts, s.Errorf("the setting is also in line %d; remove one", earlier.Line))
		}
	}
	return settings, errors.Join(conflicts...)
}

// Errorf returns an error that names the file, the line and the key.
func (s Setting) Errorf(format string, args ...any) error {
	return fmt.Errorf("%s:%d: %.80q: %w", s.File, s.Line, s.Key, fmt.Errorf(format, args...))
}

var (
	// meantEscape matches the escapes that conf.AppendProperty writes for visible characters, and a joined line.
	meantEscape = regexp.MustCompile(`\\([\\u#:=! ]|$)`)
	// meantPunctuation matches the escape of a quote, a number sign, a dollar sign or a brace.
	meantPunctuation = regexp.MustCompile(`(?i)\\u(002[2347]|007B|201C)`)
)

// Doubt returns an error if the value is probably not what its author meant. The error does not show the value.
func (s Setting) Doubt() error {
	suspicion := typed.Suspicion
	if conf.IsSecret(s.Key) {
		suspicion = typed.SecretSuspicion
	}
	var backslash, other string
	if strings.Contains(meantEscape.ReplaceAllString(s.written, ""), `\`) {
		backslash = "a single backslash is not part of the value; write two"
	}
	if !meantPunctuation.MatchString(s.written) {
		other = suspicion(s.Value)
	}
	if doubt := cmp.Or(backslash, other); doubt != "" {
		return s.Errorf("%s", doubt)
	}
	return nil
}

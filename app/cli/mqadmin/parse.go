package mqadmin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/nearest"
)

// parser accepts the command lines that Commons CLI's DefaultParser accepts, with the same result.
type parser struct {
	options  []option
	given    map[string]string
	warnings []string
	pending  *option // The option that awaits its value.
}

// parse returns the values of a command's options by key, and a warning for each ignored word.
func parse(c *command, args []string) (given map[string]string, warnings []string, err error) {
	p := parser{options: c.allOptions(), given: map[string]string{}}
	optionsEnded := false
	for _, word := range args {
		switch {
		case !optionsEnded && word == "--":
			optionsEnded = true
		case !optionsEnded && p.pending != nil && !p.isOption(word):
			err = p.setValue(unquote(word))
		case !optionsEnded && len(word) > 1 && word[0] == '-':
			err = p.parseOption(word)
		default:
			p.warnings = append(p.warnings, fmt.Sprintf("%q belongs to no option and has no effect", word))
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return p.given, p.warnings, cmp.Or(p.checkPending(), p.checkRequired(c))
}

// parseOption handles a word that starts with a dash.
func (p *parser) parseOption(word string) error {
	text, doubleDash := strings.CutPrefix(word[1:], "-")
	name, value, hasValue := strings.Cut(text, "=")
	if o := p.byShortName(name); o != nil && !doubleDash {
		return p.add(o, value, hasValue)
	}
	if matches := p.byLongName(name); len(matches) == 1 {
		return p.add(matches[0], value, hasValue)
	} else if len(matches) > 1 {
		return fmt.Errorf("ambiguous option: %s could be %s or %s", name, matches[0].long, matches[1].long)
	}
	var names []string
	for _, o := range p.options {
		names = append(names, o.spellings()...)
	}
	unrecognized := fmt.Errorf("unrecognized option: %s%s", word, nearest.Hint(word[:len(word)-len(text)]+name, names))
	if doubleDash || text == "" {
		return unrecognized
	}
	if o := p.byLongPrefix(text); o != nil && o.kind != kindFlag { // -topicOrders
		return p.add(o, text[len(o.long):], true)
	}
	for ; text != ""; text = text[1:] { // -lt Orders, -tOrders
		o := p.byShortName(text[:1])
		if o == nil {
			return unrecognized
		}
		if o.kind != kindFlag {
			return p.add(o, text[1:], len(text) > 1)
		}
		if err := p.add(o, "", false); err != nil {
			return err
		}
	}
	return nil
}

func (p *parser) add(o *option, value string, hasValue bool) error {
	if err := p.checkPending(); err != nil {
		return err
	}
	p.pending = o
	switch {
	case o.kind == kindFlag && hasValue:
		return fmt.Errorf("option -%s takes no value", o.name())
	case o.kind == kindFlag:
		return p.setValue("true")
	case hasValue:
		return p.setValue(value)
	}
	return nil
}

// setValue completes the pending option. If an option is repeated, its first value counts.
func (p *parser) setValue(value string) error {
	o := p.pending
	value = javaTrim(value)
	p.pending = nil
	if first, repeated := p.given[o.key()]; repeated {
		if value != first { // The warning omits the values, which may be secrets.
			p.warnings = append(p.warnings, "option -"+o.name()+" is repeated; only its first value is used")
		}
		return nil
	}
	p.given[o.key()] = value
	if o.kind == kindTime && isDoubtfulTime(value) {
		p.warnings = append(p.warnings,
			fmt.Sprintf("option -%s: %s lies before all messages; Unix milliseconds have 13 digits", o.name(), value))
	}
	if o.kind == kindTags {
		if _, err := cli.ParseTags(value); err != nil {
			p.warnings = append(p.warnings, fmt.Sprintf("option -%s: %v", o.name(), err))
		}
	}
	return o.check(value)
}

func (p *parser) byShortName(name string) *option {
	for i := range p.options {
		if o := &p.options[i]; name != "" && o.short == name {
			return o
		}
	}
	return nil
}

// byLongName returns the option with this long name, or else all that it abbreviates.
func (p *parser) byLongName(name string) (matches []*option) {
	for i := range p.options {
		o := &p.options[i]
		if o.long == name {
			return []*option{o}
		}
		if name != "" && !o.exact && strings.HasPrefix(o.long, name) {
			matches = append(matches, o)
		}
	}
	return matches
}

// byLongPrefix returns the option with the longest long name that starts text. As in Commons CLI,
// at least two characters must follow the name.
func (p *parser) byLongPrefix(text string) (best *option) {
	for i := range p.options {
		o := &p.options[i]
		rest, ok := strings.CutPrefix(text, o.long)
		isLonger := best == nil || len(o.long) > len(best.long)
		if ok && len(rest) >= 2 && isLonger {
			best = o
		}
	}
	return best
}

// isOption distinguishes an option from a value that starts with a dash, such as -1.
func (p *parser) isOption(word string) bool {
	if len(word) < 2 || word[0] != '-' {
		return false
	}
	text, doubleDash := strings.CutPrefix(word[1:], "-")
	name, _, _ := strings.Cut(text, "=")
	if len(p.byLongName(name)) > 0 {
		return true
	}
	return !doubleDash && cmp.Or(p.byShortName(name), p.byShortName(text[:1]), p.byLongPrefix(text)) != nil
}

func (p *parser) checkPending() error {
	if p.pending != nil {
		return fmt.Errorf("missing argument for option: %s", p.pending.name())
	}
	return nil
}

func (p *parser) checkRequired(c *command) error {
	isMissing := func(key string) bool {
		_, ok := p.given[key]
		return !ok
	}
	if !isMissing(helpOption.key()) {
		return nil
	}
	var missing []string
	for _, o := range c.options {
		if o.required && isMissing(o.key()) {
			missing = append(missing, o.name())
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("missing required option: %s", strings.Join(missing, ", "))
	}
	present := func(keys []string) []string { return slices.DeleteFunc(slices.Clone(keys), isMissing) }
	for _, keys := range [][]string{c.oneOf, c.anyOf} {
		if len(keys) > 0 && len(present(keys)) == 0 {
			return fmt.Errorf("missing required option: -%s", strings.Join(keys, " or -"))
		}
	}
	if keys := present(c.oneOf); len(keys) > 1 {
		return fmt.Errorf("options -%s exclude each other", strings.Join(keys, " and -"))
	}
	return nil
}

// unquote removes enclosing double quotes from a word that contains no others.
func unquote(word string) string {
	if strings.Count(word, `"`) == 2 && word[0] == '"' && word[len(word)-1] == '"' {
		return word[1 : len(word)-1]
	}
	return word
}

// javaTrim removes spaces and ASCII control characters from both ends, as String.trim does.
func javaTrim(s string) string { return strings.TrimFunc(s, func(r rune) bool { return r <= ' ' }) }

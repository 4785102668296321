package conf

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/base/typed"
)

// javaEnvironment are the settings that Java takes from system properties and the environment; a file overrides them.
var javaEnvironment = []struct{ variable, key string }{
	{"rocketmq.home.dir", "rocketmqHome"},
	{"ROCKETMQ_HOME", "rocketmqHome"},
	{"rocketmq.namesrv.addr", "namesrvAddr"},
	{"NAMESRV_ADDR", "namesrvAddr"},
	{"rocketmq.zone", "brokerZone"},
	{"ROCKETMQ_ZONE", "brokerZone"},
}

// Default returns the defaults of a component as its tags declare them. What depends on the machine or on other keys is
// empty (names, addresses, paths under the root directory, derived ports); Load fills it.
func Default[T any, P Of[T]]() *T {
	c := new(T)
	setDefaults(P(c), homeDir(nil))
	return c
}

func setDefaults(c Component, home string) {
	value := reflect.ValueOf(c).Elem()
	for _, k := range Keys(c) {
		text := k.Default
		if rest, ok := strings.CutPrefix(text, "~/"); ok {
			text = filepath.Join(home, rest)
		}
		if k.Type != "string" || text != "" {
			if !k.set(value, text) {
				panic(fmt.Sprintf("conf: the default of %s is not %s", k.Name, k.Want()))
			}
		}
	}
}

// Load builds a component's configuration. From weak to strong: defaults, Java's own environment variables (ROCKETMQ_HOME,
// NAMESRV_ADDR and their system properties), the properties file, ROCKETMQ_<KEY> variables, overrides (the command line,
// by key).
//
// file may be empty, and env (os.LookupEnv, for instance) may be nil. A value that does not parse, or values that contradict
// each other, are an error that names every culprit (*ValueError, joined). Everything else worth knowing is in the report,
// which is never nil.
func Load[T any, P Of[T]](file string, overrides map[string]string, env func(string) (string, bool)) (*T, *Report, error) {
	return loadSources[T, P](file, overrides, env, false)
}

func loadSources[T any, P Of[T]](
	file string, overrides map[string]string, env func(string) (string, bool), tolerant bool,
) (*T, *Report, error) {
	if env == nil {
		env = func(string) (string, bool) { return "", false }
	}
	c := new(T)
	l := loader{
		catalogue: newCatalogue(P(c)), value: reflect.ValueOf(c).Elem(), report: &Report{},
		tolerant: tolerant, env: env, home: homeDir(env), given: map[string]string{},
	}
	var properties map[string]string
	if tolerant {
		properties, l.home = JavaProperties(env), UserHome(env)
	}
	setDefaults(P(c), l.home)
	l.environment(env, javaVariables(l.declared))
	l.applyProperties(properties, false)
	if file != "" {
		if err := l.file(file); err != nil {
			return nil, l.report, fmt.Errorf("configuration file: %w", err)
		}
	}
	l.applyProperties(properties, true)
	l.environment(env, keyVariables(l.declared))
	for _, key := range slices.Sorted(maps.Keys(overrides)) {
		l.set("command line", 0, key, overrides[key])
	}
	if tolerant {
		l.refuseNearMisses()
	}
	if err := errors.Join(l.errs...); err != nil {
		return nil, l.report, err
	}
	if file != "" {
		abs, err := filepath.Abs(file)
		if err != nil {
			return nil, l.report, fmt.Errorf("configuration file: %w", err)
		}
		*P(c).configFile() = abs
	}
	l.completeJavaTLS(properties)
	l.reportUnusedAuthorities()
	if l.home != homeDir(env) {
		l.keepDataInHome()
	}
	for key := range l.given {
		noteGiven(c, key)
	}
	noteUnknown(P(c), l.report)
	P(c).complete(l.home, l.report)
	if controller, ok := any(c).(*Controller); ok && tolerant {
		if err := l.deriveQuorum(controller); err != nil {
			return nil, l.report, fmt.Errorf("cannot derive the quorum from the jRaft configuration: %w", err)
		}
		controller.ControllerStorePath = controller.memberDirectory()
	}
	if err := P(c).check(); err != nil {
		return nil, l.report, fmt.Errorf("configuration: %w", err)
	}
	return c, l.report, nil
}

// noteGiven tells a component that a key has been set, and reports whether that alone changes it.
func noteGiven(component any, key string) bool {
	if p, ok := component.(*Proxy); ok {
		p.noteGiven(key)
	}
	b, ok := component.(*Broker)
	return ok && b.noteGiven(key)
}

// loader sets the keys of one component.
type loader struct {
	catalogue
	value  reflect.Value
	report *Report
	errs   []error

	nearMisses []nearMiss

	tolerant bool // See LoadTolerant.
	env      func(string) (string, bool)
	home     string
	given    map[string]string // The last text of every key, declared or not.
}

func (l *loader) set(source string, line int, key, text string) {
	l.given[key] = text
	if k, ok := l.declared[key]; ok {
		if l.tolerant {
			ok = l.setTolerantly(k, source, line, text)
		} else {
			ok = k.set(l.value, text)
		}
		if !ok {
			l.errs = append(l.errs, &ValueError{source, line, key, text, k.Want()})
		}
		return
	}
	f := Finding{Kind: Unknown, Source: source, Line: line, Key: key, Value: text}
	if java, ok := l.java[key]; ok {
		if sameText(text, java) || alwaysOn(key, text) {
			return // what Apache RocketMQ writes into the file of every broker whose configuration was changed once
		}
		f.Kind = NotSupported
	} else if java, ok := l.foreign[key]; ok {
		f.Detail = "a key of " + java.Class + ", which this process does not read"
	} else if near := l.nearest(key); near != "" {
		f.Detail = "did you mean " + near + "?"
		l.nearMisses = append(l.nearMisses, nearMiss{f, near})
	}
	l.report.add(f)
}

// sameText reports whether text is the default of an unsupported key.
func sameText(text string, java JavaKey) bool {
	text = strings.TrimSpace(text)
	if java.Type == "boolean" {
		return intendedBool(cmp.Or(strings.ToLower(typed.Plain(text)), "false")) == java.Default
	}
	return text == java.Default
}

func (l *loader) file(path string) error {
	text, err := textfile.ReadWith(readLimited, path)
	if err != nil {
		return err
	}
	if l.value.Type() == reflect.TypeFor[Proxy]() {
		return l.jsonFile(path, text)
	}
	properties, err := ParseProperties(text)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if l.tolerant && len(text) == 0 {
		l.report.add(Finding{Suspicious, path, 0, "configFile", path, "the file is empty"})
	}
	lastLine := map[string]int{}
	for _, p := range properties {
		lastLine[p.Key] = p.Line
	}
	if lastLine["hosts"] > 0 && lastLine["dataDir"] > 0 {
		return fmt.Errorf("cannot load %s: it is a file of castor server; give the file of one broker, "+
			"name server or controller, from the folder parts in its dataDir", path)
	}
	var comment xmlComment
	for _, p := range properties {
		if l.passOver(&comment, path, p) {
			continue
		}
		if last := lastLine[p.Key]; last != p.Line {
			detail := fmt.Sprintf("the value in line %d is used", last)
			l.report.add(Finding{Repeated, path, p.Line, p.Key, p.Value, detail})
			continue
		}
		if !utf8.Valid(text[p.valueAt:p.end]) {
			l.report.add(Finding{Suspicious, path, p.Line, p.Key, p.Value, "not UTF-8; read as ISO-8859-1"})
		}
		l.set(path, p.Line, p.Key, p.Value)
	}
	return nil
}

// xmlComment follows <!-- ... --> blocks, which three sample files of Apache RocketMQ begin with. To a properties reader
// they are keys.
type xmlComment struct{ inside bool }

// passOver reports whether p is only a line of an XML comment. A key that the component knows counts even there, as in Java.
func (l *loader) passOver(c *xmlComment, source string, p Property) bool {
	if p.Key == "<!--" {
		c.inside = true
		l.report.add(Finding{Unknown, source, p.Line, p.Key, "", "properties files have no XML comments; use #"})
	}
	inside := c.inside
	if strings.Contains(p.Key, "-->") || strings.Contains(p.Value, "-->") {
		c.inside = false
	}
	_, declared := l.declared[p.Key]
	_, known := l.java[p.Key]
	return inside && !declared && !known
}

// readLimited refuses a file of more than maxText bytes.
func readLimited(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxText+1))
	if len(data) > maxText {
		return nil, fmt.Errorf("%s is larger than %d bytes", path, maxText)
	}
	return data, err
}

// variable is an environment variable that sets a key.
type variable struct{ name, key string }

// environment sets the keys whose variables exist and are not empty.
func (l *loader) environment(env func(string) (string, bool), variables []variable) {
	done := map[string]bool{}
	for _, v := range variables {
		if text, ok := env(v.name); ok && text != "" && !done[v.key] {
			done[v.key] = true
			l.set("environment "+v.name, 0, v.key, text)
		}
	}
}

func javaVariables(declared map[string]Key) []variable {
	var out []variable
	for _, e := range javaEnvironment {
		if _, ok := declared[e.key]; ok {
			out = append(out, variable{e.variable, e.key})
		}
	}
	return out
}

func keyVariables(declared map[string]Key) []variable {
	var out []variable
	for _, key := range slices.Sorted(maps.Keys(declared)) {
		out = append(out, variable{Variable(key), key})
	}
	return out
}

// Variable returns the environment variable that sets key: brokerIP1 is ROCKETMQ_BROKER_IP1.
func Variable(key string) string {
	out := []rune("ROCKETMQ_")
	text := []rune(key)
	for i, r := range text {
		if r == '.' {
			r = '_'
		}
		if unicode.IsUpper(r) && i > 0 && text[i-1] != '.' &&
			(!unicode.IsUpper(text[i-1]) || i+1 < len(text) && unicode.IsLower(text[i+1])) {
			out = append(out, '_')
		}
		out = append(out, unicode.ToUpper(r))
	}
	return string(out)
}

// homeDir returns the home directory of the process's user, Java's user.home.
func homeDir(env func(string) (string, bool)) string {
	if env != nil {
		if dir, ok := env("HOME"); ok && dir != "" {
			return dir
		}
	}
	if u, err := user.Current(); err == nil && u.HomeDir != "" {
		return u.HomeDir
	}
	return "."
}

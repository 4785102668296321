package conf

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/encoding/charmap"

	"github.com/castor-mq/castor/internal/base/typed"
)

// LoadTolerant is the variant of Load that the commands use. It accepts the files that Apache
// RocketMQ accepts: a malformed value is read as it was evidently meant, or is ignored, and the
// report says which. It remains an error for ports, address lists, delay levels and security keys.
//
// LoadTolerant also applies the -D options of JavaProperties, expands ~ and variables in paths, and
// derives a controller's quorum from the jRaft keys.
func LoadTolerant[T any, P Of[T]](
	file string, overrides map[string]string, env func(string) (string, bool),
) (*T, *Report, error) {
	return loadSources[T, P](file, overrides, env, true)
}

// setTolerantly sets a declared key. It returns false if the value must stop the start.
func (l *loader) setTolerantly(k Key, source string, line int, text string) bool {
	note := func(kind Kind, detail string) { l.report.add(Finding{kind, source, line, k.Name, text, detail}) }
	value := strings.TrimSpace(text)
	switch {
	case k.form == "host" && typed.Plain(value) != value: // set accepts any text as a host.
	case value == "" && k.Default != "" && k.set(l.value, value):
		note(Suspicious, "an empty value does not select the default")
		return true
	case k.set(l.value, value):
		if value == Mask {
			note(Suspicious, "this is the mask that hides a secret in a printed configuration, and not the value")
		}
		if k.Type != "string" || IsSecret(k.Name) {
			return true
		}
		if strings.Contains(k.Name, "Path") {
			if path, detail := l.resolvePath(value); detail != "" {
				note(Adjusted, detail)
				k.set(l.value, path)
				value = path
			}
		}
		// Such a text is kept, because an existing store or group may already have that name.
		if detail := typed.Suspicion(value); detail != "" {
			note(Suspicious, detail)
		}
		return true
	}
	value = typed.Plain(value)
	if k.set(l.value, value) || k.set(l.value, k.intended(value)) {
		note(Adjusted, "read as "+quoteOdd(masked(k.Name, k.text(l.value))))
		return true
	}
	if value != "" && k.mustBeValid() {
		return false
	}
	if fallback, ok := k.fallback(value); ok {
		k.set(l.value, fallback)
	}
	note(Adjusted, "want "+k.Want()+"; using "+quoteOdd(masked(k.Name, k.text(l.value))))
	return true
}

var securityKey = regexp.MustCompile(`(?i)^tls|^acl|auth`)

// mustBeValid reports whether a fallback would weaken security, or Java fails on a bad value too.
func (k Key) mustBeValid() bool {
	return securityKey.MatchString(k.Name) || strings.HasSuffix(k.Name, "Port") ||
		!slices.Contains([]string{"", "hours", "labels"}, k.form)
}

var pathVariable = regexp.MustCompile(`^~(/|$)|\$\{[\w.]+\}|\$\w+`)

// resolvePath returns the path to use, and an explanation if the operator needs one. Data that Java
// or an earlier release stored under another reading of the same text stays in use.
func (l *loader) resolvePath(text string) (path, detail string) {
	path = pathVariable.ReplaceAllStringFunc(text, func(match string) string {
		if match[0] == '~' {
			return l.home + match[1:]
		}
		name := strings.Trim(match, "${}")
		if name == "user.home" {
			return l.home
		}
		value, _ := l.env(name)
		return cmp.Or(value, match)
	})
	switch latin1 := asLatin1(text); {
	case path != text && exists(text):
		return text, "not expanded, because a path of exactly this name exists"
	case latin1 != text && exists(latin1) && !hasEntries(path):
		return latin1, "using the existing " + quoteOdd(latin1) + ", which is this path read as ISO-8859-1"
	case path != text:
		return path, "read as " + quoteOdd(path)
	}
	return text, ""
}

// keepDataInHome keeps the data of the first release in use, which ignored -Duser.home.
func (l *loader) keepDataInHome() {
	for _, d := range []struct{ key, path, marker string }{
		{"storePathRootDir", "store", "state.db"},
		{"controllerStorePath", controllerFolder, raftFile},
		{"kvConfigPath", "namesrv/kvConfig.json", ""},
	} {
		k, declared := l.declared[d.key]
		former := filepath.Join(homeDir(l.env), d.path)
		wanted := filepath.Join(l.home, d.path)
		if declared && l.given[d.key] == "" && exists(filepath.Join(former, d.marker)) && !hasEntries(wanted) {
			k.set(l.value, former)
			l.report.adjusted(d.key, former, "existing data is used despite -Duser.home; set this key to choose")
		}
	}
}

func asLatin1(text string) string {
	latin1, _ := charmap.ISO8859_1.NewDecoder().String(text) // Every byte is a character.
	return latin1
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// hasEntries reports whether path exists and is not an empty directory.
func hasEntries(path string) bool {
	entries, err := os.ReadDir(path)
	if len(entries) > 0 {
		return true
	}
	return err != nil && exists(path)
}

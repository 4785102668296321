package mqadmin

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/typed"
)

// kind is the type of an option's value.
type kind int

const (
	kindText kind = iota
	kindName      // Text that must not be empty.
	kindInt32
	kindInt64
	kindBytes // A number that may have a unit.
	kindBool
	kindTime // See parseTime.
	kindTags // See cli.ParseTags. Apache's tool takes any, so a doubtful one is only warned of.
	kindFlag // No value.
)

// option is one option of a command. The short name may have several letters.
type option struct {
	short, long string
	kind        kind
	brief       string
	required    bool
	valueKey    string // The key of the value, if it differs from the name.
	exact       bool   // The long name cannot be abbreviated.
}

func opt(short, long string, kind kind, brief string) option {
	return option{short: short, long: long, kind: kind, brief: brief}
}

func required(short, long string, kind kind, brief string) option {
	return option{short: short, long: long, kind: kind, brief: brief, required: true}
}

// addedFlag is a flag that joins a released command. It has no abbreviations, since those already
// mean other options or values.
func addedFlag(long, brief string) option {
	return option{long: long, kind: kindFlag, brief: brief, exact: true}
}

func (o option) name() string { return cmp.Or(o.short, o.long) }
func (o option) key() string  { return cmp.Or(o.valueKey, o.name()) }

// Options that several commands share.
var (
	helpOption     = opt("h", "help", kindFlag, "print this help")
	namesrvOption  = opt("n", "namesrvAddr", kindText, "name servers, as host:port;host:port (default $NAMESRV_ADDR)")
	jsonOption     = opt("", "json", kindFlag, "print JSON")
	addedJSON      = addedFlag(jsonOption.long, jsonOption.brief)
	yesOption      = addedFlag("yes", "do not ask first")
	intervalOption = opt("i", "interval", kindInt32, "repeat at this interval in seconds")
	topicOption    = required("t", "topic", kindName, "topic")
	keyOption      = required("k", "key", kindName, "key")
	valueOption    = required("v", "value", kindText, "value")
)

// allOptions returns the command's own options and the common ones.
func (c *command) allOptions() []option {
	all := append(slices.Clone(c.options), helpOption, namesrvOption)
	if c.json {
		all = append(all, jsonOption)
	} else if c.onlyReads() {
		all = append(all, addedJSON)
	}
	if c.loss != nil {
		all = append(all, yesOption)
	}
	return all
}

// check validates a value against the option's kind.
func (o option) check(value string) error {
	valid := true
	want := ""
	var err error
	switch o.kind {
	case kindName:
		valid = value != ""
		want = "a name"
	case kindInt32:
		_, err = strconv.ParseInt(value, 10, 32)
		want = "a number of 32 bits"
	case kindInt64:
		_, err = strconv.ParseInt(value, 10, 64)
		want = "a number"
	case kindBytes:
		_, valid = typed.Number(value, typed.Bytes)
		want = typed.Want(typed.Bytes, "")
	case kindBool:
		valid = strings.EqualFold(value, "true") || strings.EqualFold(value, "false")
		want = "true or false"
	case kindTime:
		if _, err = parseTime(value, time.Time{}, time.UTC); err != nil {
			return fmt.Errorf("option -%s wants %s: %w", o.name(), timeSyntax, err)
		}
	}
	if !valid || err != nil {
		return fmt.Errorf("option -%s wants %s, not %q", o.name(), want, value)
	}
	return nil
}

// values holds the validated options of a command line and records which of them have been read.
type values struct {
	given map[string]string
	read  map[string]bool
}

func (v values) has(key string) bool {
	v.read[key] = true
	_, ok := v.given[key]
	return ok
}

func (v values) text(key string) string { return v.textOr(key, "") }

func (v values) textOr(key, fallback string) string {
	if !v.has(key) {
		return fallback
	}
	return v.given[key]
}

func (v values) int64(key string, fallback int64) int64 {
	if !v.has(key) {
		return fallback
	}
	n, _ := typed.Number(v.given[key], typed.Bytes) // Only kindBytes lets a unit pass.
	return n
}

func (v values) int32(key string, fallback int32) int32 { return int32(v.int64(key, int64(fallback))) }

func (v values) bool(key string, fallback bool) bool {
	return strings.EqualFold(v.textOr(key, strconv.FormatBool(fallback)), "true")
}

// requires returns an error if the option key is given without the option other.
func (v values) requires(key, other string) error {
	if v.has(key) && !v.has(other) {
		return fmt.Errorf("option -%s wants -%s as well", key, other)
	}
	return nil
}

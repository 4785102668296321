package mqadmin

import (
	"fmt"
	"strings"
)

// As with Apache's tool, updateTopic and updateSubGroup replace a whole record, so an option that is
// left out sets its default. They name what that has changed, and --keep prevents it.

var keepOption = addedFlag("keep", "change only what is given, and create nothing")

// setting is the value of an option in a stored record.
type setting struct {
	key   string
	value any
}

// warnOfUnasked names the settings that have changed although their options were left out.
func (t *tool) warnOfUnasked(addr string, before, after []setting) {
	var changes []string
	for i, s := range after {
		if !t.opts.has(s.key) && s != before[i] {
			changes = append(changes, fmt.Sprintf("-%s from %v to %v", s.key, before[i].value, s.value))
		}
	}
	if len(changes) == 0 {
		return
	}
	hint := "; --keep changes only what is given"
	if t.opts.has(keepOption.key()) {
		hint = ", so that every queue that is written is also read"
	}
	t.warnf("%s has also changed %s%s", addr, strings.Join(changes, ", "), hint)
}

func nothingToKeep(what string) error {
	return fmt.Errorf("there is no %s, and --keep creates none: it only updates what exists", what)
}

// queueNumbers holds the numbers of queues that an update gives. One that is left out is nil.
type queueNumbers struct {
	Read  *int32 `json:"readQueueNums"`
	Write *int32 `json:"writeQueueNums"`
}

// complete fills in the numbers that are left out, so that they hide no message. Such a number is the
// greater of the default and the present one, unless a queue would then be written but not read.
func (n queueNumbers) complete(fallback, oldRead, oldWrite int32) (read, write int32) {
	read = max(fallback, oldRead)
	write = max(fallback, oldWrite)
	switch {
	case n.Read != nil && n.Write != nil:
		return *n.Read, *n.Write
	case n.Read != nil:
		return *n.Read, min(write, *n.Read)
	case n.Write != nil:
		write = *n.Write
	}
	return max(read, write), write
}

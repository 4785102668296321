package console

import (
	"slices"
	"strings"
)

// tidyStacks puts a Java client's consuming threads of a group first, and names each thread once
// where UtilAll.jstack names it on every line. A dump of another form stays as it is.
func tidyStacks(dump, group string) string {
	var consuming, others []string
	for thread := range strings.SplitSeq(strings.TrimSpace(strings.ReplaceAll(dump, "\r\n", "\n")), "\n\n") {
		lines := strings.Split(thread, "\n")
		padded, state, ok := strings.Cut(lines[0], "TID: ")
		if !ok {
			return dump
		}
		lines[0] = strings.TrimSpace(padded) + " · TID: " + state
		for i := 1; i < len(lines); i++ {
			lines[i] = "  " + strings.TrimPrefix(lines[i], padded)
		}
		text := strings.Join(lines, "\n")
		if strings.HasPrefix(padded, "ConsumeMessageThread_"+group+"_") {
			consuming = append(consuming, text)
		} else {
			others = append(others, text)
		}
	}
	return strings.Join(slices.Concat(consuming, others), "\n\n")
}

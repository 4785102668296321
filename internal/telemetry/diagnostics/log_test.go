package diagnostics

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTailKeepsTheLastWholeLines(t *testing.T) {
	var tail Tail
	var out bytes.Buffer
	if tail.copyTo(&out) == nil {
		t.Error("an absent log passes for an empty one")
	}
	_, _ = tail.Write(bytes.Repeat([]byte("x"), 2*MaxLogBytes))
	for i := range 200_000 {
		_, _ = fmt.Fprintln(&tail, "line", i)
	}
	check.NoError(t, tail.copyTo(&out))
	text := out.String()
	if len(text) > MaxLogBytes || len(text) < MaxLogBytes/2 || !strings.HasPrefix(text, "line ") ||
		!strings.HasSuffix(text, "line 199999\n") {
		t.Errorf("%d bytes, from %.20q to %q", len(text), text, text[len(text)-20:])
	}
	tail.Withhold("it is shared")
	_, _ = fmt.Fprintln(&tail, "line")
	if err := tail.copyTo(&out); !strings.Contains(fmt.Sprint(err), "it is shared") {
		t.Errorf("a withheld log gives %v", err)
	}
}

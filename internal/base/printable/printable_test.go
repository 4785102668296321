package printable

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

const controls = "\x00\t\n\r\x1b\x7f\u0085\u009b\u061c\u200e\u200f\u2028\u2029\u202a\u202e\u2066\u2069"

func TestNoControlCharacterIsLeft(t *testing.T) {
	for _, r := range controls {
		name := "a" + string(r) + "b"
		check.Equal(t, "found", HasControl(name), true)
		printed := Line(name) + Blank(name) + Name(name) + Sprintf("%s %v", name, []string{name})
		check.Equal(t, Name(name), HasControl(printed), false)
		check.Equal(t, "Text leaves "+Name(name), Text(name) == name, r == '\n' || r == '\t')
	}
	check.Equal(t, "an invalid byte", Line("a\x9b")+Name("a\x9b"), "a\ufffd"+`"a\x9b"`)
	check.Equal(t, "other text", Line("订单 é\\"), "订单 é\\")
}

func TestSprintfKeepsItsFormat(t *testing.T) {
	err := errors.Join(errors.New("a\r"), errors.New("b"))
	check.Equal(t, "text", Sprintf("%-3s|%*d|%.1f|%[1]q\t%[5]v\n", "x", 3, int64(7), 0.25, err),
		"x  |  7|0.2|\"x\"\ta\\u000d; b\n")
}

func TestOnlyAJoinEndsALineOfAnError(t *testing.T) {
	first := errors.New("a\nb")
	err := Error(fmt.Errorf("show c\nd: %w", errors.Join(first, errors.New("e\tf"))))
	check.Equal(t, "text", err.Error(), `show c\u000ad: a\u000ab`+"\n"+`e\u0009f`)
	check.Equal(t, "the cause is kept", errors.Is(err, first), true)
	check.NoError(t, Error(nil))
}

func TestJSONKeepsItsMeaning(t *testing.T) {
	var out strings.Builder
	check.NoError(t, json.NewEncoder(Writer{&out}).Encode(controls+`\`+controls))
	check.Equal(t, out.String(), HasControl(strings.TrimSpace(out.String())), false)
	var text string
	check.NoError(t, json.Unmarshal([]byte(out.String()), &text))
	check.Equal(t, "decoded", text, controls+`\`+controls)
}

package confmark

import (
	"maps"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestMarksChangeNoValue(t *testing.T) {
	for _, text := range []string{"", "a=1", "a=1\n", "a=1\r\n", "a=1\r", "a=1\\", "a=1\\\n", "# mine\na=1\n"} {
		marked := Mend([]byte(text), map[string]string{"a": "1"}, 7)
		check.Equal(t, "the values of "+text, maps.Equal(Values(marked), Values([]byte(text))), true)
		for _, end := range []string{"\n", "\r\n"} {
			_, marks := Cut([]byte(strings.ReplaceAll(string(marked), "\n", end)))
			check.Equal(t, "the mark of "+text, marks["a"] == New("1", 7), true)
		}
	}
}

func TestEditOfAValueEndsItsMark(t *testing.T) {
	marked := Mend([]byte("a=1\nb=1\nc=\n"), map[string]string{"a": "1", "b": "1", "c": ""}, 7)
	edited := []byte(strings.NewReplacer("a=1", "a=2", "c=\n", "").Replace(string(marked)))
	check.Equal(t, "the file", string(Mend(edited, nil, 9)),
		"a=2\nb=1\n# The broker wrote b at log offset 7 (checksum 83dcefb7).\n")
}

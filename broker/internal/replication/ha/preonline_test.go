package ha

import (
	"errors"
	"strings"
	"testing"
)

func TestReplayChunks(t *testing.T) {
	chunks := map[int64]string{3: "de", 5: "f"} // By offset. The first is "abc".
	broken := errors.New("broken")
	for _, c := range []struct {
		failing string // The step that fails.
		steps   string
		size    int64
	}{
		{"", "abc read:abc de read:abcde f read:abcdef", 6},
		{"read:abc", "abc read:abc", 3},
		{"de", "abc read:abc de", 3}, // A further read would tell the owner that the chunk is stored.
	} {
		var steps []string
		step := func(name string) error {
			if steps = append(steps, name); name == c.failing || len(steps) > 10 {
				return broken
			}
			return nil
		}
		size, err := replayChunks([]byte("abc"),
			func(from int64) ([]byte, error) { return []byte(chunks[from]), step("read:" + "abcdef"[:from]) },
			func(chunk []byte) error { return step(string(chunk)) })
		got := strings.Join(steps, " ")
		if got != c.steps || size != c.size || errors.Is(err, broken) != (c.failing != "") {
			t.Errorf("with %q failing: steps %q, size %d, error %v; want %q and %d",
				c.failing, got, size, err, c.steps, c.size)
		}
	}
}

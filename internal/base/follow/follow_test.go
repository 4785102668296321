package follow

import (
	"errors"
	"io/fs"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestReload(t *testing.T) {
	contents := map[string]string{"a": "1"}
	read := func(path string) ([]byte, error) {
		if contents[path] == "" {
			return nil, fs.ErrNotExist
		}
		return []byte(contents[path]), nil
	}
	var failure error
	loads := 0
	f := New(read, func() error {
		loads++
		return failure
	}, "a", "b")
	step := func(what string, wantLoads int, wantNews bool) {
		t.Helper()
		isNews, err := f.Reload()
		check.Equal(t, what+": loads", loads, wantLoads)
		check.Equal(t, what+": news", isNews, wantNews)
		check.Equal(t, what+": error", err, failure)
	}
	step("no change", 0, false)
	contents["b"] = "2"
	step("a new file", 1, true)
	contents["a"] = ""
	step("a file that is gone", 1, false)
	contents["a"] = "3"
	failure = errors.New("unfit")
	step("a failure", 2, true)
	step("the same failure", 3, false)
	failure = nil
	step("the end of its cause", 4, true)
	step("no further change", 4, false)
}

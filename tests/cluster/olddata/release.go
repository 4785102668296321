package olddata

import (
	"os"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// Release is a line of scripts/releases.
type Release struct {
	Number, Commit string
	Level          format.Level // The highest that it supports.
}

var levels = map[string]format.Level{
	"0.1.0": 1, "0.2.0": 2, "0.3.0": 3, "0.4.0": 4, "0.5.0": 5, "0.6.0": 6, "0.7.0": 7, "0.8.0": 7,
}

// Releases returns all releases, the latest last. It is for the packages in tests/cluster.
func Releases(t testing.TB) (all []Release) {
	t.Helper()
	text, err := os.ReadFile("../../../scripts/releases")
	check.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		number, commit, _ := strings.Cut(strings.TrimSpace(line), " ")
		check.Equal(t, "the release "+number+" has a level in package olddata", levels[number] > 0, true)
		all = append(all, Release{number, commit, levels[number]})
	}
	return all
}

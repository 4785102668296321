package storecmd

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/store"
)

// groupSettings is a store.JavaConverter that notes the settings of the broker group during an export.
type groupSettings struct{ values map[string]string }

func (*groupSettings) ImportJava(*store.Store) error { return nil }

func (g *groupSettings) ExportJava(s *store.Store, _ string) error {
	g.values = s.State.Settings()
	return nil
}

// compare prints the lines that a file needs to have the group's values. It fails if there is a file
// by which a Java broker would delete messages that the group keeps.
func (g *groupSettings) compare(out io.Writer, keys *conf.Broker, file string) error {
	own := keys.GroupValues()
	lines := []byte(nil)
	for _, key := range slices.Sorted(maps.Keys(g.values)) {
		if g.values[key] != own[key] {
			lines = conf.AppendProperty(lines, key, g.values[key])
		}
	}
	if len(lines) > 0 {
		_, _ = fmt.Fprintf(out,
			"a Java broker reads only its file, which needs these settings of the broker group:\n%s",
			lines)
	}
	if hours, _ := strconv.Atoi(g.values["fileReservedTime"]); file != "" && hours > int(keys.FileReservedTime) {
		return fmt.Errorf("a Java broker would delete messages after %d hours: set fileReservedTime=%d in %s first",
			keys.FileReservedTime, hours, file)
	}
	return nil
}

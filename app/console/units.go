package console

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/base/typed"
)

// unitsOf returns the units of a server's settings, by name.
func unitsOf(server conf.Component) map[string]string {
	units := map[string]string{}
	for _, key := range conf.Keys(server) {
		units[key.Name] = key.Unit
	}
	return units
}

// settingCell shows a value with its unit, and also in the largest unit of which it is a whole
// number.
func (r *request) settingCell(value, unit string) cell {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n <= 0 || unit == "" {
		return toCell(cmp.Or(value, "–"))
	}
	text := value + " " + r.T(label(strings.ReplaceAll(unit, "%", "%%")))
	if unit == typed.Bytes && n >= 1<<10 {
		return toCell(text + " (" + printable.Size(n) + ")")
	}
	for _, larger := range []string{"d", "h", "min", "s"} {
		if scale, fits := typed.Number("1"+larger, unit); fits && scale > 1 && n%scale == 0 {
			return toCell(fmt.Sprintf("%s (%d %s)", text, n/scale, r.T(label(larger))))
		}
	}
	return toCell(text)
}

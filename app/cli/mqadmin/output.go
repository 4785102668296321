package mqadmin

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/printable"
)

// printf writes to standard output, unless --json is given. Only the format can end a line.
func (t *tool) printf(format string, args ...any) { t.printText(printable.Sprintf(format, args...)) }

// printText is printf for finished lines, whose names are escaped already.
func (t *tool) printText(text string) {
	if !t.wantsJSON() {
		t.write(text)
	}
}

// printLines prints each text as one line, or an empty line if there is none.
func (t *tool) printLines(lines []string) {
	for _, line := range lines {
		t.printf("%s\n", line)
	}
	if len(lines) == 0 {
		t.printf("\n")
	}
}

// printBody prints the body of a message and a line end. A body that goes into a pipe stays as it is.
func (t *tool) printBody(text string) {
	if t.terminal {
		text = printable.Text(text)
	}
	if !t.wantsJSON() {
		_, _ = t.out.WriteString(text + "\n")
	}
}

// write writes to standard output. The writer keeps its first error, which Main reports.
func (t *tool) write(text string) { _, _ = t.out.WriteString(printable.Text(text)) }

// warnf writes one line to standard error.
func (t *tool) warnf(format string, args ...any) {
	_ = t.out.Flush()
	_, _ = fmt.Fprintf(t.stderr, "%s: %s\n", oneLine("mqadmin "+t.name), oneLine(fmt.Sprintf(format, args...)))
}

// confirm prints a message if err is nil, and returns err.
func (t *tool) confirm(err error, format string, args ...any) error {
	if err == nil {
		t.printf(format, args...)
	}
	return err
}

// printRemark prints a server's remark on a successful request, if there is one.
func (t *tool) printRemark(addr, remark string) {
	if remark != "" {
		t.printf("%s: %s\n", addr, remark)
	}
}

// oneLine returns the first line of s, with spaces in place of control characters.
func oneLine(s string) string {
	s, _, _ = strings.Cut(strings.TrimSpace(s), "\n")
	return printable.Blank(s)
}

// printDocument prints indented JSON. Without --json, integer keys are unquoted, as in Java.
func (t *tool) printDocument(v any) {
	t.write(string(fastjson.Encoder{Pretty: true, UnquotedIntKeys: !t.wantsJSON()}.Marshal(v)) + "\n")
}

func (t *tool) printConfig(title string, config map[string]string) {
	if t.wantsJSON() {
		t.printDocument(map[string]map[string]string{title: config})
		return
	}
	t.printf("============%s============\n", title)
	for _, key := range slices.Sorted(maps.Keys(config)) {
		t.printf("%-50s=  %s\n", key, config[key])
	}
}

// table prints rows as text or, with --json, as an array of objects.
type table struct {
	t         *tool
	rowFormat string
	keys      []string // The JSON key of each column.
	rows      int
}

// table starts a table and prints its column names, in the format that the rows have too unless the
// caller sets rowFormat.
func (t *tool) table(format string, columns ...string) *table {
	tb := t.untitledTable(format)
	var cells []any
	for _, column := range columns {
		cells = append(cells, column)
		tb.keys = append(tb.keys, jsonKey(column))
	}
	t.printf(format+"\n", cells...)
	return tb
}

// untitledTable starts a table whose text form has no column names.
func (t *tool) untitledTable(rowFormat string, keys ...string) *table {
	return &table{t: t, rowFormat: rowFormat, keys: keys}
}

func (tb *table) add(cells ...any) {
	if !tb.t.wantsJSON() {
		tb.t.printf(tb.rowFormat+"\n", cells...)
		return
	}
	separator := ","
	tb.rows++
	if tb.rows == 1 {
		separator = "["
	}
	fields := make([]string, len(cells))
	for i, cell := range cells {
		fields[i] = fmt.Sprintf("%q: %s", tb.keys[i], jsonValue(cell))
	}
	tb.t.write(separator + "\n {" + strings.Join(fields, ", ") + "}")
}

// end finishes the table. The footer, which may be nil, is not part of the JSON form.
func (tb *table) end(footer func()) {
	switch {
	case tb.t.wantsJSON() && tb.rows == 0:
		tb.t.write("[]\n")
	case tb.t.wantsJSON():
		tb.t.write("\n]\n")
	case footer != nil:
		footer()
	}
}

// jsonKey converts "#Broker Name" to brokerName, "#QID" to qid and "#PCWait(ms)" to pcWait.
func jsonKey(column string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(column, "#"), "(")
	name = strings.ReplaceAll(name, " ", "")
	capitals := len(name) - len(strings.TrimLeftFunc(name, unicode.IsUpper))
	if capitals > 1 && capitals < len(name) {
		capitals-- // The last capital starts the next word.
	}
	return strings.ToLower(name[:capitals]) + name[capitals:]
}

func jsonValue(v any) string {
	if s, ok := v.(string); ok {
		v = strings.TrimSpace(s)
	}
	text, err := json.Marshal(v)
	if err != nil {
		return "null" // JSON has no form for NaN and infinity.
	}
	return string(text)
}

// truncated is a cell whose text form has a maximum width. Its JSON form is complete.
type truncated struct {
	text  string
	width int
}

func (c truncated) String() string               { return fmt.Sprintf("%.*s", c.width, c.text) }
func (c truncated) MarshalJSON() ([]byte, error) { return json.Marshal(c.text) }

// twoPlaces and fourPlaces are cells with a fixed number of decimal places.
type (
	twoPlaces  float64
	fourPlaces float64
)

func (f twoPlaces) String() string  { return strconv.FormatFloat(float64(f), 'f', 2, 64) }
func (f fourPlaces) String() string { return strconv.FormatFloat(float64(f), 'f', 4, 64) }

// repeating returns a command that runs once or, with intervalOption, until it is interrupted. A
// failed round does not end the loop; the result is that of the last complete round.
func repeating(run func(*tool) error) func(*tool) error {
	return func(t *tool) error {
		interval := time.Duration(t.opts.int64(intervalOption.key(), 0)) * time.Second
		err := run(t)
		for interval > 0 && t.ctx.Err() == nil {
			if err != nil {
				t.warnf("%v", err)
			}
			if err := t.out.Flush(); err != nil {
				return err
			}
			if clock.Sleep(t.ctx, t.clock, interval) {
				if result := run(t); result == nil || t.ctx.Err() == nil {
					err = result
				}
			}
		}
		return err
	}
}

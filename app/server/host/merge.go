package host

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/telemetry"
)

// partLabel names the part from which a series comes.
const partLabel = "part"

// maxLineBytes bounds a line of metrics.
const maxLineBytes = 1 << 20

// exposition joins texts in the format of Prometheus. That format wants all series of a family together, under one
// header, and several parts have families of the same name.
type exposition struct{ families []*family }

type family struct {
	name           string
	header, series []byte
}

// find returns the family of a name, and reports whether it is new.
func (e *exposition) find(name string) (_ *family, isNew bool) {
	if i := slices.IndexFunc(e.families, func(f *family) bool { return f.name == name }); i >= 0 {
		return e.families[i], false
	}
	e.families = append(e.families, &family{name: name})
	return e.families[len(e.families)-1], true
}

// add keeps one series of the server's own.
func (e *exposition) add(of telemetry.Family, part string, value int64) {
	f, _ := e.find(of.Name)
	f.header = fmt.Appendf(nil, "# HELP %s %s\n# TYPE %[1]s %[3]s\n", of.Name, of.Help, of.Type)
	f.series = appendSeries(f.series, fmt.Appendf(nil, "%s %d", of.Name, value), part)
}

// read keeps the text of a part.
func (e *exposition) read(part string, text io.Reader) error {
	current := &family{}
	isNew := false
	return eachLine(text, func(line []byte, name string) {
		if name != "" && name != current.name {
			current, isNew = e.find(name)
		}
		if name == "" {
			current.series = appendSeries(current.series, line, part)
		} else if isNew {
			current.header = append(append(current.header, line...), '\n')
		}
	})
}

// writeWith writes the text of one more part line by line, together with all that is kept. The caller gets the errors
// of writing from out.Flush.
func (e *exposition) writeWith(out *bufio.Writer, part string, text io.Reader) error {
	current := ""
	buffer := []byte(nil)
	endFamily := func() {
		e.families = slices.DeleteFunc(e.families, func(f *family) bool {
			if f.name == current {
				_, _ = out.Write(f.series)
			}
			return f.name == current
		})
	}
	err := eachLine(text, func(line []byte, name string) {
		if name == "" {
			buffer = appendSeries(buffer[:0], line, part)
			_, _ = out.Write(buffer)
			return
		}
		if name != current {
			endFamily()
			current = name
		}
		_, _ = out.Write(line)
		_ = out.WriteByte('\n')
	})
	endFamily()
	for _, f := range e.families {
		_, _ = out.Write(f.header)
		_, _ = out.Write(f.series)
	}
	return err
}

// eachLine calls f for each series, and with the name of its family for each line of a header.
func eachLine(text io.Reader, f func(line []byte, family string)) error {
	lines := bufio.NewScanner(text)
	lines.Buffer(nil, maxLineBytes)
	for lines.Scan() {
		line := lines.Bytes()
		if len(line) > 0 && line[0] != '#' {
			f(line, "")
		} else if words := strings.SplitN(string(line), " ", 4); len(words) > 2 && words[2] != "" {
			f(line, words[2])
		}
	}
	return lines.Err()
}

// appendSeries appends a line with the label of a part.
func appendSeries(dst, line []byte, part string) []byte {
	end := bytes.IndexAny(line, "{ ")
	if end < 0 {
		end = len(line)
	}
	dst = append(append(append(append(dst, line[:end]...), "{"+partLabel+`="`...), part...), '"')
	if labels, ok := bytes.CutPrefix(line[end:], []byte("{")); ok {
		return append(append(append(dst, ','), labels...), '\n')
	}
	return append(append(append(dst, '}'), line[end:]...), '\n')
}

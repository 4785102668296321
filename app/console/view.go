package console

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/base/printable"
)

const (
	pageSize     = 50
	maxNotices   = 8
	maxCellRunes = 120
	// maxUnwrappedRunes is the length above which the text of a cell may wrap.
	maxUnwrappedRunes = 48
)

// label is English text that is translated for display.
type label string

// tone is the CSS class of a badge or notice.
type tone string

const (
	good    tone = "good"
	caution tone = "caution"
	bad     tone = "bad"
	neutral tone = "neutral"
)

// page is the data of the template.
type page struct {
	Lang, User, Title     string
	Cluster, ClusterLabel string
	OtherLang             string // The URL of this page in the other language.
	Zone                  *time.Location
	OtherZone             cell
	Menu                  []menuSection
	Repeatable            bool // Loading the page again changes nothing.
	RefreshSeconds        int
	Paused                bool   // Live updates start switched off, because they would load Apache's brokers.
	TailURL               string // The page with the rows that follow those of this one.
	Actions               []cell
	Notices               []notice
	Blocks                []block
	incomplete            bool // Some data could not be read.
}

type notice struct {
	Tone   tone
	Text   label
	Detail string
}

// block is a card. It shows the parts that are set.
type block struct {
	Heading, Question, Text string
	Note                    label
	Remark                  string // A note that is translated already.
	Actions                 []cell // They stand beside the heading.
	Tabs                    []menuItem
	Facts                   []fact
	Nodes                   []node
	Plots                   []plot
	Progress                *progress
	Form                    *form
	Table                   *table
}

type menuItem struct {
	Label   label
	URL     string
	Current bool
}

type fact struct {
	Label label
	Value any // Rendered by toCell.
}

// node is a server in the picture of the cluster.
type node struct {
	Name, Detail string
	Command      string
	Role         cell
	Facts        []fact
	Action       cell
}

type progress struct{ Done, Total int64 }

// cell is a value, link, badge or button.
type cell struct {
	Text    string
	Label   label
	URL     string
	Post    bool
	Tone    tone
	Numeric bool
	TimeMs  int64  // A time, which is shown in the viewer's zone.
	Hint    string // The tooltip of a link.
	Style   string // The CSS class that lays it out in a table.
	Meter   string // A share from 0 to 1, which is drawn as a bar before the text.
	HasCode bool   // Text is a sentence, in which codeMark encloses code.
	Trend   string // The SVG path of a sparkline.
}

func link(text, target string) cell         { return cell{Text: text, URL: target} }
func action(text label, target string) cell { return cell{Label: text, URL: target} }
func button(text label, target string) cell { return cell{Label: text, URL: target, Post: true} }
func badge(t tone, text label) cell         { return cell{Label: text, Tone: t} }
func topicLink(name string) cell            { return link(name, href("/topic", "topic", name)) }
func groupLink(name string) cell            { return link(name, href("/group", "group", name)) }

// prose is a sentence, which may wrap. Other short cells stay on one line.
func prose(text string) cell { return cell{Text: text, Style: "prose", HasCode: true} }

// wideProse is prose that takes most of its table's width.
func wideProse(text string) cell { return cell{Text: text, Style: "prose wide", HasCode: true} }

// clipped keeps a cell of users' data narrow and on one line.
func clipped(c cell) cell {
	c.Text = abbreviate(c.Text)
	c.Style = "clip"
	return c
}

// unknownCell stands for a figure that could not be read.
func unknownCell() cell { return cell{Label: "Unknown", Tone: neutral} }

// timeCell shows a time in the viewer's zone, or a dash if there is none.
func timeCell(ms int64) cell { return cell{Text: "–", TimeMs: ms} }

// bytesCell shows a size in binary units. A negative size is unknown.
func bytesCell(n int64) cell {
	if n < 0 {
		return unknownCell()
	}
	return cell{Text: printable.Size(n), Numeric: true}
}

func toCell(value any) cell {
	switch v := value.(type) {
	case cell:
		return v
	case int, int32, int64:
		text := fmt.Sprint(v)
		for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
			text = text[:i] + "," + text[i:]
		}
		return cell{Text: text, Numeric: true}
	case float64:
		if math.IsNaN(v) {
			return unknownCell()
		}
		return cell{Text: fmt.Sprintf("%.1f", v), Numeric: true}
	case time.Duration:
		if v < 0 {
			return unknownCell()
		}
		return cell{Text: v.Round(time.Second).String(), Numeric: true}
	}
	return cell{Text: fmt.Sprint(value)}
}

func abbreviate(text string) string {
	if short := fmt.Sprintf("%.*s", maxCellRunes, text); len(short) < len(text) {
		return short + "…"
	}
	return text
}

type table struct {
	Columns               []cell
	Rows                  [][]cell
	Range, Previous, Next string
	Links                 []cell    // They stand beside Range.
	Empty                 label     // It replaces the usual text of a table without rows.
	Searched              *progress // How far an unfinished search has come.
	More                  string    // The page from which the script adds further matches.
}

func newTable(columns ...label) *table {
	t := &table{}
	for _, name := range columns {
		t.Columns = append(t.Columns, cell{Label: name})
	}
	return t
}

func (t *table) add(values ...any) {
	row := make([]cell, len(values))
	for i, v := range values {
		row[i] = toCell(v)
		t.Columns[i].Numeric = t.Columns[i].Numeric || row[i].Numeric
	}
	t.Rows = append(t.Rows, row)
}

// paged returns the items that a page parameter selects, and sets the table's pager.
func paged[T any](r *request, t *table, parameter string, items []T) []T {
	total := len(items)
	number, _ := strconv.Atoi(r.text(parameter))
	number = max(1, min(number, (total+pageSize-1)/pageSize))
	begin := (number - 1) * pageSize
	end := min(number*pageSize, total)
	if total > pageSize {
		t.Range = fmt.Sprintf("%d–%d / %d", begin+1, end, total)
	}
	if begin > 0 {
		t.Previous = r.hrefWith(parameter, number-1)
	}
	if end < total {
		t.Next = r.hrefWith(parameter, number+1)
	}
	return items[begin:end]
}

// addTable adds a card with one page of a complete table.
func (r *request) addTable(heading label, parameter string, t *table) {
	t.Rows = paged(r, t, parameter, t.Rows)
	r.add(block{Heading: r.T(heading), Table: t})
}

type form struct {
	Method, Action, Cancel string
	Submit                 label
	Danger                 bool
	Fields                 []field
	Range                  []field // Two times, which are folded away unless one is set.
}

// HasTime reports whether the form must name the zone of its fields.
func (f *form) HasTime() bool {
	return f.Range != nil || slices.ContainsFunc(f.Fields, func(f field) bool { return f.Type == "datetime-local" })
}

type field struct {
	Label             label
	Type, Name, Value string
	Required          bool
	Options           []option
	Suggest           string // The kind of name to suggest.
	Example, Note     string
	Error             string // Why the value was refused.
}

// option is a choice of a select field. Without a label it shows its value.
type option struct {
	Value string
	Label label
}

func getForm(submit label, fields ...field) *form {
	return &form{Method: "get", Submit: submit, Fields: fields}
}

func postForm(target string, submit label, fields ...field) *form {
	return &form{Method: "post", Action: target, Submit: submit, Fields: fields}
}

func input(kind string, text label, name string, value any) field {
	return field{Label: text, Type: kind, Name: name, Value: fmt.Sprint(value)}
}

func hidden(name, value string) field { return input("hidden", "", name, value) }

// choice returns a select field. A value that is not among the options is added to them.
func choice(text label, name string, value any, options ...option) field {
	f := input("select", text, name, value)
	f.Options = options
	if f.Value != "" && !slices.ContainsFunc(options, func(o option) bool { return o.Value == f.Value }) {
		return f.withValues(f.Value)
	}
	return f
}

// withValues adds options that show their values to a select field.
func (f field) withValues(values ...string) field {
	for _, value := range values {
		f.Options = append(f.Options, option{Value: value})
	}
	return f
}

// withValue returns the field with another value, which a select field then offers.
func (f field) withValue(value string) field {
	f.Value = value
	if f.Type == "select" {
		f.Options = choice(f.Label, f.Name, value, f.Options...).Options
	}
	return f
}

// listChoice returns a select field for a parameter of a list, and warns of a value that has no effect.
func (r *request) listChoice(text label, name string, options ...option) field {
	f := choice(text, name, r.text(name), options...)
	if len(f.Options) > len(options) {
		r.warn(r.errorf("%s is not a choice for %s, and is ignored.", abbreviate(f.Value), name))
	}
	return f
}

func (f field) required() field {
	f.Required = true
	return f
}

func (r *request) textField(text label, name string) field {
	return input("text", text, name, r.text(name))
}

// topicField returns an input that suggests the names of topics.
func (r *request) topicField(name string) field {
	f := r.textField("Topic", name)
	f.Suggest = "topic"
	return f
}

// groupField returns an input that suggests the names of consumer groups.
func (r *request) groupField(name string) field {
	f := r.textField("Consumer group", name)
	f.Suggest = "group"
	return f
}

func (p *page) add(b block) { p.Blocks = append(p.Blocks, b) }

func (p *page) notify(t tone, text label, detail string) {
	if n := (notice{t, text, detail}); len(p.Notices) < maxNotices && !slices.Contains(p.Notices, n) {
		p.Notices = append(p.Notices, n)
	}
}

// warn reports a failure, if any, that leaves the rest of the page usable.
func (p *page) warn(err error) {
	if err != nil {
		p.incomplete = true
		p.notify(caution, "Some data is missing.", p.sentence(err.Error()))
	}
}

package console

import (
	"fmt"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/content"
	"github.com/castor-mq/castor/internal/base/printable"
)

// previewBytes is the part of a body from which a list judges whether it is text.
const previewBytes = 1 << 10

var bodyFormats = []struct {
	format         content.Format
	name, mismatch label
}{
	{content.Text, "Text", ""},
	{content.JSON, "JSON", "The body is not JSON."},
	{content.Protobuf, "Protobuf", "The body is not Protobuf."},
	{content.Hex, "Hex", ""},
}

func (p *page) bodyPreview(m *adminclient.Message) cell {
	body, err := content.Read(m, previewBytes)
	text := string(body.Data)
	if err != nil {
		text = p.sentence(err.Error())
	} else if !body.IsText() {
		text = p.T("Binary: %s", fmt.Sprintf("% .*x", maxCellRunes, body.Data))
	}
	return cell{Text: abbreviate(text), Style: "fill"}
}

// addBody shows a body in the format of the parameter "as", or else in the one that it seems to have.
func (r *request) addBody(m *adminclient.Message) {
	var notes []string
	wanted := content.Format(r.text("as"))
	body, err := content.Read(m, maxSearchedBytes)
	if err != nil {
		body = content.Body{Data: m.Record.Body(), Whole: true}
		notes = append(notes, r.T("The body cannot be decompressed, and is shown as it is stored."))
	}
	view := content.Show(body, wanted)
	b := block{Heading: r.T("Body"), Text: printable.Text(strings.ReplaceAll(view.Text, "\r\n", "\n"))}
	note := func(applies bool, text label, args ...any) {
		if applies {
			notes = append(notes, r.T(text, args...))
		}
	}
	for _, f := range bodyFormats {
		b.Tabs = append(b.Tabs, menuItem{f.name, r.hrefWith("as", f.format), f.format == view.Format})
		note(f.format == wanted && f.format != view.Format, f.mismatch)
	}
	note(body.Gzip, "The body is gzip, and is shown decompressed.")
	note(view.Format == content.Protobuf, "Without a schema, fields have only numbers, and their types are guessed.")
	note(view.TooLong, "Only the first 64 KiB are shown.")
	note(view.TooDeep, "Only the first %d levels are shown.", content.MaxShownDepth)
	note(view.TooLong || view.TooDeep, "Download the body to see all of it.")
	b.Remark = r.join(notes...)
	r.add(b)
}

package console

import (
	"bytes"
	"cmp"
	"embed"
	"html/template"
	"net/http"
	"sync"
	"unicode/utf8"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/remoting/code"
)

//go:embed assets
var assets embed.FS

// The template is parsed on first use, because the same binary also runs as a broker.
var pageTemplate = sync.OnceValue(func() *template.Template {
	functions := template.FuncMap{"cell": (*page).finishCell, "spans": spans}
	return template.Must(template.New("page.html").Funcs(functions).ParseFS(assets, "assets/page.html"))
})

// finishCell gives a value its text in the viewer's language and zone.
func (p *page) finishCell(value any) cell {
	c := toCell(value)
	c.Text += p.T(c.Label)
	if c.TimeMs > 0 {
		c.Text = p.formatTime(c.TimeMs)
	}
	if c.Style == "" && utf8.RuneCountInString(c.Text) > maxUnwrappedRunes {
		c.Style = "prose"
	}
	return c
}

// render writes the page, with the handler's error above the blocks that it had added.
func (r *request) render(err error) {
	status := r.status
	if err != nil {
		status = http.StatusUnprocessableEntity
		if adminclient.Code(err) == code.NoPermission {
			status = http.StatusForbidden
		}
		r.addWayOn()
		r.Notices = append(r.Notices, r.failure(err))
		r.Title = cmp.Or(r.Title, r.T("Error"))
	}
	for _, b := range r.Blocks {
		if b.Table != nil && b.Table.Range == "" && r.incomplete {
			b.Table.Empty = "Nothing was found, but some data is missing."
		}
	}
	if r.session != nil {
		r.Menu = menuAt(r.http.URL.Path)
		r.Cluster = r.clusterName()
	}
	r.ClusterLabel = r.server.cfg.Label
	r.Repeatable = r.http.Method == http.MethodGet
	r.OtherLang = r.hrefWith("lang", map[string]string{"en": "zh", "zh": "en"}[r.Lang])
	var out bytes.Buffer
	if err := pageTemplate().Execute(&out, &r.page); err != nil {
		http.Error(r.w, err.Error(), http.StatusInternalServerError)
		return
	}
	r.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	r.w.WriteHeader(status)
	_, _ = out.WriteTo(r.w)
}

package console

import (
	"bytes"
	"cmp"
	"embed"
	"encoding/json"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"strings"
	"sync"

	"github.com/castor-mq/castor/internal/tools/adminclient"
	"github.com/castor-mq/castor/remoting/code"
)

//go:embed assets
var assets embed.FS

const languageCookie = "castor-language"

// The assets are parsed on first use, because the same binary also runs as a broker.
var (
	pageTemplate = sync.OnceValue(func() *template.Template {
		functions := template.FuncMap{"cell": func(p *page, value any) cell {
			c := toCell(value)
			c.Text += p.T(c.Label)
			if c.TimeMs > 0 {
				c.Text = formatTime(c.TimeMs)
			}
			return c
		}}
		return template.Must(template.New("page.html").Funcs(functions).ParseFS(assets, "assets/page.html"))
	})
	chinese = sync.OnceValue(func() (texts map[label]string) {
		files, _ := fs.Glob(assets, "assets/zh/*.json")
		for _, name := range files {
			data, _ := assets.ReadFile(name)
			if err := json.Unmarshal(data, &texts); err != nil {
				panic(fmt.Errorf("%s: %w", name, err))
			}
		}
		return texts
	})
)

// T translates a label and fills in its arguments.
func (p *page) T(text label, args ...any) string {
	format := string(text)
	if p.Lang == "zh" {
		format = cmp.Or(chinese()[text], format)
	}
	return fmt.Sprintf(format, args...)
}

// chooseLanguage prefers the URL, then an earlier choice, then the browser's first language.
func chooseLanguage(w http.ResponseWriter, r *http.Request) string {
	const yearSeconds = 365 * 24 * 3600
	lang := r.Header.Get("Accept-Language")
	if chosen := r.URL.Query().Get("lang"); chosen == "en" || chosen == "zh" {
		lang = chosen
		http.SetCookie(w, &http.Cookie{Name: languageCookie, Value: lang, Path: "/", MaxAge: yearSeconds})
	} else if cookie, err := r.Cookie(languageCookie); err == nil {
		lang = cookie.Value
	}
	if strings.HasPrefix(lang, "zh") {
		return "zh"
	}
	return "en"
}

// render writes the page, with the handler's error above the blocks that it had added.
func (r *request) render(err error) {
	status := http.StatusOK
	if err != nil {
		status = http.StatusUnprocessableEntity
		if adminclient.Code(err) == code.NoPermission {
			status = http.StatusForbidden
		}
		r.Notices = append(r.Notices, notice{bad, "The request failed.", err.Error()})
		r.Title = cmp.Or(r.Title, r.T("Error"))
	}
	if r.session != nil {
		r.Menu = menuAt(r.http.URL.Path)
	}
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

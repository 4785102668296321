package console

import (
	"bytes"
	"cmp"
	"embed"
	"encoding/json"
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/castor-mq/castor/internal/tools/adminclient"
	"github.com/castor-mq/castor/remoting/code"
)

//go:embed assets
var assets embed.FS

//go:embed assets/zh.json
var chineseJSON []byte

const languageCookie = "castor-language"

// The assets are parsed on first use, because the same binary also runs as a broker.
var (
	pageTemplate = sync.OnceValue(func() *template.Template {
		functions := template.FuncMap{"cell": func(p *page, value any) cell {
			c := toCell(value)
			c.Text += p.T(c.Label)
			return c
		}}
		return template.Must(template.New("page.html").Funcs(functions).ParseFS(assets, "assets/page.html"))
	})
	chinese = sync.OnceValue(func() (texts map[label]string) {
		if err := json.Unmarshal(chineseJSON, &texts); err != nil {
			panic(err)
		}
		return texts
	})
)

// menu lists the sections with the prefixes of their paths. The first prefix is the link.
var menu = []struct {
	label label
	paths []string
}{
	{"Consumers", []string{"/groups", "/group", "/client"}},
	{"Messages", []string{"/messages", "/message"}},
	{"Timers", []string{"/timers"}},
	{"Transactions", []string{"/transactions"}},
	{"Dead letters", []string{"/dead", "/job"}},
	{"Reset offsets", []string{"/reset"}},
	{"Topics", []string{"/topics", "/topic"}},
	{"Users and rules", []string{"/users", "/user", "/rule"}},
	{"Quotas", []string{"/quotas"}},
}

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
	if path := r.http.URL.Path; r.session != nil {
		r.Menu = []menuItem{{"Cluster", "/", path == "/" || path == "/switch"}}
		for _, section := range menu {
			current := slices.ContainsFunc(section.paths, func(p string) bool { return strings.HasPrefix(path, p) })
			r.Menu = append(r.Menu, menuItem{section.label, section.paths[0], current})
		}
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

package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/cluster"
)

const (
	// These bound the work for the text of a server.
	maxSentenceBytes = 4 << 10
	maxSentenceDepth = 12
)

// The translations are parsed on first use, because the same binary also runs as a broker.
var (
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
	// patterns has the translations with verbs, those with the most fixed text first.
	patterns = sync.OnceValue(func() (list []pattern) {
		for english, translation := range chinese() {
			if p := newPattern(string(english), translation); len(p.verbs) > 0 {
				list = append(list, p)
			}
		}
		slices.SortFunc(list, func(a, b pattern) int {
			// On a tie, a semicolon splits a sentence before a colon, and that before a comma.
			return cmp.Or(cmp.Compare(b.fixedBytes, a.fixedBytes), cmp.Compare(b.english.String(), a.english.String()))
		})
		return list
	})
	verbSyntax = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`%(\[\d\])?[dqsv]`) })
)

// chooseLanguage prefers the viewer's choice to the browser's first language.
func chooseLanguage(w http.ResponseWriter, r *http.Request) string {
	if strings.HasPrefix(cmp.Or(preference(w, r, "lang", "en", "zh"), r.Header.Get("Accept-Language")), "zh") {
		return "zh"
	}
	return "en"
}

// preference returns the value that the URL chooses, which it remembers, or else an earlier choice.
func preference(w http.ResponseWriter, r *http.Request, name string, values ...string) string {
	const yearSeconds = 365 * 24 * 3600
	if chosen := r.URL.Query().Get(name); slices.Contains(values, chosen) {
		http.SetCookie(w, &http.Cookie{Name: "castor-" + name, Value: chosen, Path: "/", MaxAge: yearSeconds})
		return chosen
	}
	if cookie, err := r.Cookie("castor-" + name); err == nil {
		return cookie.Value
	}
	return ""
}

// T translates a label and fills in its arguments.
func (p *page) T(text label, args ...any) string { return fmt.Sprintf(p.format(text), args...) }

// format returns a label in the viewer's language.
func (p *page) format(text label) string {
	if p.Lang == "zh" {
		return cmp.Or(chinese()[text], string(text))
	}
	return string(text)
}

// explain returns a reason in the viewer's language. It finds the translation by the reason's id.
func (p *page) explain(reason status.Reason) string {
	if reason.ID == "" {
		return p.sentence(reason.Text)
	}
	args := slices.Clone(reason.Args)
	for i, arg := range args {
		if inner, ok := arg.(status.Reason); ok {
			args[i] = p.explain(inner)
		}
	}
	text := p.withCode(label(reason.ID), args...)
	if reason.IsRemedy() {
		return markCode(reason.Fill(unmarked(text)))
	}
	return text
}

// sentence returns the English of a server or a library in plain words and in the viewer's
// language. Such text has no id: Apache's servers and Castor's releases send only the finished
// sentence. It is therefore matched against the formats of the translations, and text of an unknown
// form stays as it is. Nothing but the wording of a page may depend on the result.
func (p *page) sentence(text string) string {
	text = cluster.WithoutCodes(text)
	if p.Lang != "zh" || len(text) > maxSentenceBytes {
		return text
	}
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = translate(line, maxSentenceDepth)
	}
	return strings.Join(lines, "\n")
}

// pattern recognizes a finished sentence. In its format, %d is a number, %s a word and %q a quoted
// name, which are kept, and %v is another sentence, which is translated in turn.
type pattern struct {
	english     *regexp.Regexp
	verbs       []string
	fixedBytes  int
	translation string // Its only verb is %s.
}

func newPattern(english, translation string) pattern {
	groups := map[string]string{"%d": `(-?\d+)`, "%s": `(\S+)`, "%q": `("(?:[^"\\]|\\.)*")`, "%v": `(.+?)`}
	expression := verbSyntax().ReplaceAllStringFunc(regexp.QuoteMeta(english), func(v string) string {
		return groups[v]
	})
	verbs := verbSyntax().FindAllString(english, -1)
	return pattern{
		regexp.MustCompile("^" + expression + "$"), verbs, len(english) - 2*len(verbs),
		verbSyntax().ReplaceAllString(translation, "%${1}s"),
	}
}

func translate(text string, depth int) string {
	if exact := chinese()[label(text)]; exact != "" || depth == 0 {
		return cmp.Or(exact, text)
	}
	for _, p := range patterns() {
		match := p.english.FindStringSubmatch(text)
		if match == nil {
			continue
		}
		args := make([]any, len(p.verbs))
		for i, verb := range p.verbs {
			args[i] = match[i+1]
			if verb == "%v" {
				args[i] = translate(match[i+1], depth-1)
			}
		}
		if result := fmt.Sprintf(p.translation, args...); strings.ContainsFunc(result, isChinese) {
			return result
		}
		break // Only punctuation would change.
	}
	return text
}

func isChinese(r rune) bool { return unicode.Is(unicode.Han, r) }

package rules

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/manual"
	"github.com/google/go-cmp/cmp"
)

const (
	chinesePages = "docs/zh/"
	// modelTranslated is how a page says that a model has translated it.
	modelTranslated = "本页由模型翻译"
)

// translatedPages lists the English pages that have a Chinese version.
var translatedPages = []string{
	"README.md", "docs/start/tutorial.md", "docs/start/concepts.md",
	"docs/deploy/install.md", "docs/deploy/hosts.md",
	"docs/develop/applications.md", "docs/develop/guarantees.md", "docs/migrate/migration.md",
	"docs/migrate/move.md",
	"docs/operate/recovery.md",
}

// The labels of a picture are translated, unlike the text of any other block.
var picture = regexp.MustCompile("(?ms)^```mermaid\n.*?^```")

func translationOf(page string) string {
	if rest, ok := strings.CutPrefix(page, "docs/"); ok {
		return chinesePages + rest
	}
	return strings.TrimSuffix(page, ".md") + ".zh.md"
}

// stamp returns the line by which a translation names the English text from which it was made.
func stamp(english string) string {
	sum := sha256.Sum256([]byte(english))
	return fmt.Sprintf("<!-- Translated from the English page with SHA-256 %x. -->", sum[:8])
}

// commandsOf returns the code blocks of a page in their order, and then its distinct commands.
func commandsOf(text string) []string {
	text = picture.ReplaceAllString(text, "```\npicture\n```")
	var commands []string
	for _, c := range manual.Commands(map[string]string{"": text}) {
		commands = append(commands, c.String())
	}
	slices.Sort(commands)
	return append(manual.Blocks(text), slices.Compact(commands)...)
}

func checkTranslation(english, chinese string) error {
	if !strings.Contains(chinese, modelTranslated) {
		return fmt.Errorf("it is missing, or does not say %s", modelTranslated)
	}
	if diff := cmp.Diff(commandsOf(english), commandsOf(chinese)); diff != "" {
		return fmt.Errorf("its commands differ (-English +Chinese):\n%s", diff)
	}
	if !strings.Contains(chinese, stamp(english)) {
		return fmt.Errorf("the English page has changed; translate the change, and end with\n%s", stamp(english))
	}
	return nil
}

func TestTranslationsFollowTheEnglishPages(t *testing.T) {
	pages := manual.Pages(t, root)
	for _, page := range translatedPages {
		if err := checkTranslation(pages[page], pages[translationOf(page)]); err != nil {
			t.Errorf("%s: %v", translationOf(page), err)
		}
		delete(pages, translationOf(page))
	}
	for page := range pages {
		if strings.HasPrefix(page, chinesePages) {
			t.Errorf("%s is not checked, because translatedPages lacks its English page", page)
		}
	}
}

func TestCheckOfATranslation(t *testing.T) {
	const english = "Run `castor status`.\n\n```sh\nmake dev\n```\n\n```mermaid\nA[Master]\n```\n"
	good := modelTranslated + "。运行 `castor status`。\n\n```sh\nmake dev\n```\n\n```mermaid\nA[主节点]\n```\n" +
		stamp(english)
	f := func(english, chinese, want string) {
		t.Helper()
		if got := fmt.Sprint(checkTranslation(english, chinese)); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(english, good, "<nil>")
	f(english, "", "missing")
	f(english, strings.Replace(good, modelTranslated, "", 1), "does not say")
	f(english+"A new sentence.\n", good, "has changed")
	f(english, strings.Replace(good, "make dev", "make test", 1), "commands differ")
	f(english, strings.Replace(good, "castor status", "castor doctor", 1), "commands differ")
	f(english, strings.Replace(good, "```mermaid\nA[主节点]\n```\n", "", 1), "commands differ")
}

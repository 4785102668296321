// Package manual extracts the commands that the documentation prints, so that tests can check them.
package manual

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Command is one simple command from a code block or code span.
type Command struct {
	Page    string   // relative to the repository root
	Program string   // without a leading "bin/"
	Args    []string // without quotes and redirections
}

// String names the command and its page.
func (c Command) String() string { return c.Page + ": " + c.Program + " " + strings.Join(c.Args, " ") }

// Pages returns the text of each page by its path relative to the repository root.
func Pages(t testing.TB, root string) map[string]string {
	t.Helper()
	files := os.DirFS(root)
	pages := map[string]string{}
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && name != "." && !strings.HasPrefix(name, "docs") {
			return fs.SkipDir
		}
		if err != nil || path.Ext(name) != ".md" {
			return err
		}
		text, err := fs.ReadFile(files, name)
		pages[name] = string(text)
		return err
	})
	if err != nil || len(pages) == 0 {
		t.Fatalf("read %d pages: %v", len(pages), err)
	}
	return pages
}

var (
	codeBlock = regexp.MustCompile("(?m)^ *```\\w*\n((?s:.*?))^ *```|^\n((?:    .*\n)+)")
	codeSpan  = regexp.MustCompile("`([^`]+)`")
	token     = regexp.MustCompile(`#.*|\d?[<>]+&? *[^\s;|&]+|[\n;|&()]|(?:'[^']*'|"[^"]*"|[^\s;|&()])+`)
	program   = regexp.MustCompile(`^(?:(?:\./)?bin/)?(castor|mq[a-z]+|make|tests/\S+/run(?:\.py)?)$`)
	unquoter  = strings.NewReplacer(`'`, "", `"`, "")
	prefixes  = []string{"sh", "nohup", "exec", "until", "while", "do", "then", "if", "!"}
)

// Blocks returns the fenced and indented code blocks of a page.
func Blocks(text string) (blocks []string) {
	for _, m := range codeBlock.FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, m[1]+m[2])
	}
	return blocks
}

// Commands returns the invocations of castor, the mq* scripts, make and the test runners in pages.
func Commands(pages map[string]string) (commands []Command) {
	for page, text := range pages {
		scripts := Blocks(text)
		for _, m := range codeSpan.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
			scripts = append(scripts, strings.ReplaceAll(m[1], "\n", " "))
		}
		for _, script := range scripts {
			for _, words := range split(script) {
				if m := program.FindStringSubmatch(words[0]); m != nil {
					commands = append(commands, Command{page, m[1], words[1:]})
				}
			}
		}
	}
	return commands
}

// split returns the words of each simple command, without leading keywords and assignments.
func split(script string) (commands [][]string) {
	var words []string
	for _, word := range token.FindAllString(strings.ReplaceAll(script, "\\\n", " ")+"\n", -1) {
		switch {
		case strings.ContainsAny(word[:1], "\n;|&()"):
			if len(words) > 0 {
				commands = append(commands, words)
				words = nil
			}
		case word == "…" || strings.ContainsAny(word[:1], "#<>") || strings.HasPrefix(word, "2>"):
		case len(words) == 0 && slices.Contains(prefixes, word):
		case len(words) == 0 && strings.Contains(word, "="): // It sets a variable for the command.
		default:
			words = append(words, unquoter.Replace(word))
		}
	}
	return commands
}

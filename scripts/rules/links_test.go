package rules

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
)

const internalPages = "docs/internals/"

var (
	linkNamedAsFile = regexp.MustCompile(`\[([\w/-]+\.md)\]\(([^)#]*)`)
	markdownLink    = regexp.MustCompile(`\]\(([^):\s]+)\)`)
	heading         = regexp.MustCompile(`(?m)^#+ (.*)`)
	notInAnchor     = regexp.MustCompile(`[^\pL\pN_ -]`)
	pageMention     = regexp.MustCompile(`\bdocs/[\w/-]+\.md(#[\w-]+)?`)
	sourcePath      = regexp.MustCompile(
		"`((?:app|broker|cmd|controller|deploy|internal|namesrv|proxy|remoting|tests)/[\\w./-]+|\\w+/[\\w/]+\\.go)`")
)

// checkTarget verifies a path relative to the repository root, with an optional anchor.
func checkTarget(pages map[string]string, target string) error {
	file, anchor, hasAnchor := strings.Cut(target, "#")
	if _, err := os.Stat(filepath.Join(root, file)); err != nil || !hasAnchor {
		return err
	}
	for _, m := range heading.FindAllStringSubmatch(pages[file], -1) {
		if strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") == anchor {
			return nil
		}
	}
	return fmt.Errorf("%s has no heading #%s", file, anchor)
}

// links returns the targets of a page's links, relative to the repository root.
func links(page, text string) (targets []string) {
	for _, m := range markdownLink.FindAllStringSubmatch(text, -1) {
		if m[1][0] == '#' {
			targets = append(targets, page+m[1])
		} else {
			targets = append(targets, path.Join(path.Dir(page), m[1]))
		}
	}
	return targets
}

func TestManualLinks(t *testing.T) {
	pages := manual.Pages(t, root)
	for page, text := range pages {
		targets := links(page, text)
		for _, m := range sourcePath.FindAllStringSubmatch(text, -1) {
			targets = append(targets, m[1])
		}
		for _, target := range targets {
			if err := checkTarget(pages, target); err != nil {
				t.Errorf("%s: %v", page, err)
			}
		}
		for _, m := range linkNamedAsFile.FindAllStringSubmatch(text, -1) {
			if path.Base(m[1]) != path.Base(m[2]) {
				t.Errorf("%s: a link named %s leads to another file", page, m[1])
			}
		}
	}
}

// A release has the manual without the source, so scripts/release must name each other file that a page links to.
func TestManualLinksToWhatIsReleased(t *testing.T) {
	released := strings.Fields(string(check.Must(os.ReadFile(filepath.Join(root, "scripts/release")))))
	released = append(released, "conf") // The packager adds it.
	isReleased := func(file string) bool {
		holds := func(name string) bool { return strings.HasPrefix(file+"/", name+"/") }
		return path.Dir(file) == "." || slices.ContainsFunc(released, holds)
	}
	for page, text := range manual.Pages(t, root) {
		for _, target := range links(page, text) {
			if file, _, _ := strings.Cut(target, "#"); isReleased(page) && !isReleased(file) {
				t.Errorf("%s links to %s, which no release has", page, file)
			}
		}
	}
}

// The index lists each page for users. Links lead from it to the internal ones, or to their folder.
func TestManualIndex(t *testing.T) {
	const index = "docs/README.md"
	pages, distance := manual.Pages(t, root), map[string]int{index: 0}
	for queue := []string{index}; len(queue) > 0; queue = queue[1:] {
		for _, target := range links(queue[0], pages[queue[0]]) {
			file, _, _ := strings.Cut(target, "#")
			if _, seen := distance[file]; !seen {
				distance[file], queue = distance[queue[0]]+1, append(queue, file)
			}
		}
	}
	for page := range pages {
		switch {
		case page == index || path.Dir(page) == ".":
		case path.Dir(page) == "docs":
			t.Errorf("%s belongs in one of the folders of docs", page)
		case !strings.HasPrefix(page, internalPages) && distance[page] != 1:
			t.Errorf("%s does not list %s", index, page)
		case distance[page] == 0 && distance[path.Dir(page)] == 0:
			t.Errorf("no links lead from %s to %s", index, page)
		}
	}
}

func TestManualReferencesInCode(t *testing.T) {
	pages, files := manual.Pages(t, root), os.DirFS(root)
	skipped := []string{".git", "bin", "dist", "out", "data", "target", "testdata", "node_modules", "__pycache__"}
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() &&
			(slices.Contains(skipped, entry.Name()) || strings.HasSuffix(name, "_cache")) {
			return fs.SkipDir
		}
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		text, err := fs.ReadFile(files, name)
		for line := range strings.Lines(string(text)) {
			if !strings.Contains(line, "docs/") {
				continue
			}
			for _, target := range pageMention.FindAllString(line, -1) {
				if err := checkTarget(pages, target); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestManualTargetsAndRunners(t *testing.T) {
	require := func(c manual.Command, file, want string) {
		if text, err := os.ReadFile(filepath.Join(root, file)); err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%v: %s lacks %q (read error: %v)", c, file, want, err)
		}
	}
	for _, c := range manual.Commands(manual.Pages(t, root)) {
		for _, arg := range c.Args {
			switch {
			case c.Program == "make" && !strings.Contains(arg, "="):
				require(c, "Makefile", "\n"+arg+":")
			case strings.HasPrefix(c.Program, "tests/") && strings.HasPrefix(arg, "--") && arg != "--help":
				require(c, c.Program, `"`+arg+`"`)
			}
		}
	}
}

var (
	usersPage   = regexp.MustCompile(`^docs/(start|develop|deploy|operate|migrate)/`)
	talkOfTests = regexp.MustCompile(`(?i)\b(tests|(un)?tested|(any|no) test|go test|make [\w-]*test)\b`)
	metricName  = regexp.MustCompile(`\brocketmq_\w+`)
)

func TestManualLeavesTestsToInternalPages(t *testing.T) {
	for page, text := range manual.Pages(t, root) {
		if page == testingPage {
			text = strings.NewReplacer("tests", "", "go test", "").Replace(text)
		}
		if found := talkOfTests.FindString(text); found != "" && usersPage.MatchString(page) {
			t.Errorf("%s has %q; what the tests do belongs in docs/internals/testing.md", page, found)
		}
	}
}

// A page may name a family of metrics by its prefix.
func TestManualNamesExistingMetrics(t *testing.T) {
	pages := manual.Pages(t, root)
	for page, text := range pages {
		for _, name := range metricName.FindAllString(text, -1) {
			if usersPage.MatchString(page) && !strings.Contains(pages["docs/reference/metrics.md"], name) {
				t.Errorf("%s names %s, which is no metric", page, name)
			}
		}
	}
}

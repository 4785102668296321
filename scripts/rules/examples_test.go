package rules

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
)

// testingPage is about the tests of the reader's application.
const testingPage = "docs/develop/testing.md"

// The interop suite runs the examples, so the page prints only code that works.
func TestManualQuotesTheExamples(t *testing.T) {
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	page := manual.Pages(t, root)[testingPage]
	for language, pattern := range map[string]string{
		"go": "go/*.go", "java": "junit/src/test/java/*.java", "python": "pytest/*.py",
	} {
		files := check.Must(filepath.Glob(filepath.Join(root, "examples", pattern)))
		blocks := regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(page, -1)
		if len(blocks) == 0 {
			t.Errorf("%s has no block of %s", testingPage, language)
		}
		for _, block := range blocks {
			if !slices.ContainsFunc(files, func(file string) bool {
				return strings.Contains(words(string(check.Must(os.ReadFile(file)))), words(block[1]))
			}) {
				t.Errorf("%s: examples/%s does not have:\n%s", testingPage, pattern, block[1])
			}
		}
	}
}

package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
)

const upgradingPage = "docs/operate/upgrading.md"

var (
	talkOfPast = regexp.MustCompile(`(?i)\b((earlier|older|previous|first|second|third) release|format level|` +
		`0\.[123]\.0|95bb8e5|31f05da|8eafd67)`)
	foreignWords = regexp.MustCompile(`(?i)\b(mqadmin status|(ordering|configuration) keys?|users and rules|` +
		`sick|lanes?|owes?|found(s|ed|ers?))\b`)
	notProse = regexp.MustCompile("\\]\\([^)]*\\)|`(lanes|format level 3)`") // The latter two quote the product.
)

// The glossary has RocketMQ's words for those in foreignWords.
func TestManualUsesRocketMQsWordsAndTellsOfToday(t *testing.T) {
	for page, text := range manual.Pages(t, root) {
		if !usersPage.MatchString(page) && page != "README.md" && page != "docs/reference/known-limits.md" {
			continue
		}
		text = strings.Join(strings.Fields(notProse.ReplaceAllString(text, " ")), " ")
		for _, word := range foreignWords.FindAllString(text, -1) {
			t.Errorf("%s has %q; use the words of the glossary", page, word)
		}
		if page == upgradingPage {
			continue
		}
		for _, word := range talkOfPast.FindAllString(text, -1) {
			t.Errorf("%s has %q; only %s tells of releases", page, word, upgradingPage)
		}
	}
}

func TestChangelogHasEveryRelease(t *testing.T) {
	changelog := manual.Pages(t, root)["CHANGELOG.md"]
	for line := range strings.Lines(string(check.Must(os.ReadFile(filepath.Join(root, "scripts/releases"))))) {
		number, commit, _ := strings.Cut(strings.TrimSpace(line), " ")
		_, section, _ := strings.Cut(changelog, "\n## "+number+"\n")
		if section, _, _ = strings.Cut(section, "\n## "); !strings.Contains(section, commit) {
			t.Errorf("CHANGELOG.md has no section %s that names the commit %s", number, commit)
		}
	}
}

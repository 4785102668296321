package rules

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// destructive matches the uses of what removes or hides confirmed data, and the recording of that.
var destructive = regexp.MustCompile(strings.Join([]string{
	`state\.(TopicDelete|GroupDelete|DeletedBefore|EmptiedPut|ExpiredPut|LogExpiredPut|ResetPut|HistoryPut)\(`,
	`state\.Unsubscribe\(`,
	`(Log|log)\.(RemoveBefore|Truncate|Reset)\(`,
	`\b(st|[sS]tore|recovery)\.(Truncate|Reset|Install)\(`,
	`\b[oO]bjects\.Delete\(`,
	`\bOp\{(Kind: )?(cold\.)?Op(Expire|GiveUp|Retire|TakeOver)\b`,
	`\bKind: lmq\.Expire\b`,
	`\bProgress\.Discard\(`,
	`\b[rR]emovals\.Record\(`,
}, "|"))

// Whoever adds a way to remove confirmed data must say what one wrong input does to it.
func TestEveryRemovalIsListed(t *testing.T) {
	const page = "docs/internals/removal.md"
	list := string(check.Must(os.ReadFile(root + "/" + page)))
	eachSource(t, nil, func(path, text string) {
		use := destructive.FindString(text)
		if use != "" && !strings.Contains(list, "`"+path+"`") {
			t.Errorf("%s uses %s; record the removal in a removal.Ledger, and list the file in %s", path, use, page)
		}
	})
}

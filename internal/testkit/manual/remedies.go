package manual

import (
	"cmp"
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
)

// Remedies returns the commands that the alerts advise, with a number for each N. It fails the test
// for a remedy that has no command of castor.
func Remedies(t testing.TB) (commands []Command) {
	t.Helper()
	samples := strings.NewReplacer("-retention TIME", "-retention 7d", "-attribute NAME=VALUE", "-attribute keep.for=g",
		"WRITE_QUEUES", "1", "SOURCE", "old:9876", "TARGET", "new:9876")
	for _, r := range alertrule.All() {
		offline := cmp.Or(r.OfflineRemedy, r.Remedy) + r.ConditionalLastResort()
		for _, text := range []string{r.Remedy, offline, r.Advice(), r.ForPods().Remedy} {
			text = samples.Replace(text)
			found := Commands(map[string]string{r.Name: regexp.MustCompile(`\bN\b`).ReplaceAllString(text, "1")})
			if len(found) == 0 || len(found) != strings.Count(text, "castor ") || strings.Contains(text, "mqadmin") {
				t.Errorf("%s: a remedy names only commands of castor, at least one, in backquotes: %s", r.Name, text)
			}
			commands = append(commands, found...)
		}
	}
	return commands
}

package rules

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// firstGroups returns the first group of each match in some files, whose split strings are joined.
func firstGroups(glob, pattern string) (found []string) {
	joint := regexp.MustCompile(`" ?\+\s*"`)
	for _, path := range check.Must(filepath.Glob(filepath.Join(root, glob))) {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		text := joint.ReplaceAllString(string(check.Must(os.ReadFile(path))), "")
		for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
			found = append(found, match[1])
		}
	}
	return found
}

func TestEveryAlertAndFindingHasADrill(t *testing.T) {
	var drilled []string
	for _, list := range firstGroups("tests/cluster/drills/rows_*.py", `drill(?:_in_test)?\(((?:\s*"[^"]+",?)+)`) {
		for _, words := range regexp.MustCompile(`"[^"]+"`).FindAllString(list, -1) {
			drilled = append(drilled, strings.Trim(words, `"`))
		}
	}
	for _, rule := range alertrule.All() {
		if !slices.Contains(drilled, rule.Name) {
			t.Errorf("%s has no row in tests/cluster/drills", rule.Name)
		}
	}
	formats := firstGroups("app/admin/status/*.go", `reasonf\(\s*"([^"]*)"`)
	undrilled := slices.DeleteFunc(formats, func(format string) bool {
		return slices.ContainsFunc(drilled, func(words string) bool { return strings.Contains(format, words) })
	})
	excused := firstGroups("tests/cluster/drills/undrilled.txt", `(?m)^([^#\n].*)`)
	for _, format := range undrilled {
		if !slices.Contains(excused, format) {
			t.Errorf("tests/cluster/drills has no row, and undrilled.txt no reason, for: %s", format)
		}
	}
	for _, format := range excused {
		if !slices.Contains(undrilled, format) {
			t.Errorf("undrilled.txt no longer needs: %s", format)
		}
	}
}

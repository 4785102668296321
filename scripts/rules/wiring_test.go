package rules

import (
	"go/ast"
	"go/types"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestServicesGetNoDependencyAfterTheirConstruction(t *testing.T) {
	// The handlers are one of the late links that late.go lists.
	late := []string{"broker/late.go", "broker/handlers.go"}
	fieldOfService := regexp.MustCompile(`^b\.\w+\.(\w+\.)*[A-Z]\w*$`)
	eachSourceNode(t, func(file string, n ast.Node) {
		assignment, ok := n.(*ast.AssignStmt)
		if !ok || path.Dir(file) != "broker" || slices.Contains(late, file) {
			return
		}
		for _, target := range assignment.Lhs {
			text := types.ExprString(target)
			isOwnState := strings.HasPrefix(text, "b.changes.")
			if fieldOfService.MatchString(text) && !isOwnState {
				t.Errorf("%s sets %s; pass it to the constructor", file, text)
			}
		}
	})
}

func TestTheManualAndTheLinterHaveTheSameFloors(t *testing.T) {
	names := func(pattern, text string) (list []string) {
		for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
			list = append(list, match[1])
		}
		return list
	}
	page := string(check.Must(os.ReadFile(root + "/docs/internals/architecture.md")))
	_, table, _ := strings.Cut(page, "| Folder | Responsibility |")
	table, _, _ = strings.Cut(table, "\n\n")
	floors := names("(?m)^\\| `(\\w+)` ", table)

	rules := names(`(?m)^ +below-(\w+):$`, string(check.Must(os.ReadFile(root+"/.golangci.yml"))))
	check.Equal(t, "the linter's floors", strings.Join(rules, " ")+" brokerapi", strings.Join(floors, " "))

	var folders []string
	for _, entry := range check.Must(os.ReadDir(root + "/broker/internal")) {
		if entry.IsDir() && entry.Name() != "brokertest" {
			folders = append(folders, entry.Name())
		}
	}
	check.Equal(t, "the folders", strings.Join(folders, " "), strings.Join(slices.Sorted(slices.Values(floors)), " "))
}

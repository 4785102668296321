// Package rules reads the shipped alert rules for the tests of their counterparts.
package rules

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// Rule is an alert of conf/prometheus/alerts.yml.
type Rule struct {
	Alert, Expr string
	For         time.Duration
	Labels      struct{ Severity string }
}

var metricName = regexp.MustCompile(`rocketmq_\w+`)

// Metrics returns the names of Castor's metrics in the expression.
func (r Rule) Metrics() []string {
	return slices.Compact(slices.Sorted(slices.Values(metricName.FindAllString(r.Expr, -1))))
}

// ReadFile returns a file of the repository.
func ReadFile(t testing.TB, path string) []byte {
	root := check.Must(os.Getwd())
	for _, err := os.Stat(root + "/go.mod"); err != nil && root != "/"; _, err = os.Stat(root + "/go.mod") {
		root = filepath.Dir(root)
	}
	text, err := os.ReadFile(filepath.Join(root, path))
	check.NoError(t, err)
	return text
}

// Shipped returns all rules.
func Shipped(t testing.TB) (all []Rule) {
	var file struct{ Groups []struct{ Rules []Rule } }
	check.NoError(t, yaml.Unmarshal(ReadFile(t, "conf/prometheus/alerts.yml"), &file))
	for _, g := range file.Groups {
		all = append(all, g.Rules...)
	}
	if len(all) == 0 {
		t.Fatal("alerts.yml has no rules")
	}
	return all
}

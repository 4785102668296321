package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
)

// TestUpToDate fails when an alert or a dashboard has changed and nobody has run the generator.
func TestUpToDate(t *testing.T) {
	files, err := generateFiles("../../..")
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range files {
		if got, err := os.ReadFile("../../../" + name); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s is old: go run ./scripts/gen/alerts (%v)", name, err)
		}
	}
}

func TestManualIsUpToDate(t *testing.T) {
	page, err := os.ReadFile(filepath.Join("..", "..", "..", manualName))
	if err != nil {
		t.Fatal(err)
	}
	if want, err := withTable(string(page)); err != nil || string(page) != want {
		t.Fatalf("%s is old: go run ./scripts/gen/alerts (%v)", manualName, err)
	}
	if _, err := withTable("# Monitoring\n"); err == nil {
		t.Error("a page without the mark is accepted")
	}
}

func TestEveryRuleIsComplete(t *testing.T) {
	for _, r := range alertrule.All() {
		if r.Meaning == "" || r.Remedy == "" || strings.Contains(r.Remedy, "%") {
			t.Errorf("%s needs a meaning, and a remedy without verbs", r.Name)
		}
		hasLimit := r.Gauge != "" || r.Limit != 0
		if strings.Contains(r.Expr, "$gauge") != (r.Gauge != "") || strings.Contains(r.Expr, "> $limit") != hasLimit {
			t.Errorf("the expression of %s does not use its gauge and limit", r.Name)
		}
		for _, name := range r.Causes {
			if cause := alertrule.Named(name); cause.Format == "" || cause.Severity > r.Severity {
				t.Errorf("the cause %s of %s is unknown or less severe", name, r.Name)
			}
		}
	}
}

package lint

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// brokerRows orders the packages of broker/internal. A package imports only earlier rows and its
// own subpackages. One that is not listed is a kind of message, which only its row in broker/kinds.go names.
var brokerRows = [][]string{
	{"alerts", "brokerapi", "longlock", "pacing", "quota"},
	{"journal", "recovery", "registrar", "stats"},
	{"definition"},
	{"access", "archive", "ha", "meta", "reconcile", "shipment", "waiting"},
	{"delivery", "history", "kind", "settings"},
	{"account"},
	{"coldread", "compact", "deadletter", "expiry", "lmq", "offset", "orderlock", "readiness", "session"},
	{"assignment", "brokertest", "dedup", "delay", "relocate", "static", "timer", "txn"},
	{"lite", "pop", "produce", "pull"},
	{"acting", "gather", "inspect", "locate", "retire"},
	{"backlog", "metrics"},
	{"rpc"},
}

const maxBrokerRootFiles = 10

// brokerService returns the folder of broker/internal that holds pkg, and its row or -1.
func brokerService(pkg string) (name string, row int, ok bool) {
	rest, ok := strings.CutPrefix(pkg, module+"broker/internal/")
	name, _, _ = strings.Cut(rest, "/")
	return name, slices.IndexFunc(brokerRows, func(r []string) bool { return slices.Contains(r, name) }), ok
}

func TestBrokerServicesImportEarlierRows(t *testing.T) {
	for _, p := range packages(t) {
		name, row, ok := brokerService(p.ImportPath)
		if !ok {
			continue
		}
		if row < 0 {
			_, row, _ = brokerService(module + "broker/internal/kinds/timer")
		}
		for _, imported := range p.Imports {
			other, otherRow, ok := brokerService(imported)
			if imported == module+"broker" || ok && other != name && (otherRow < 0 || otherRow >= row) ||
				ok && other == "lmq" && name != "lite" { // Lite topics are stored in the table of LMQs.
				t.Errorf("%s imports %s", p.ImportPath, imported)
			}
		}
	}
}

func TestOnlyRPCServesRemoting(t *testing.T) {
	transport := regexp.MustCompile(`\bremoting\.(Request|Ticket|Conn|Lane)\b`)
	checked := regexp.MustCompile(`^(broker/internal/|broker/[^/]+$)`)
	eachFile(t, func(path string, text []byte) {
		path = strings.TrimPrefix(path, root+"/")
		exempt := strings.HasPrefix(path, "broker/internal/rpc/") || strings.HasSuffix(path, "_test.go")
		if checked.MatchString(path) && !exempt && transport.Match(text) {
			t.Errorf("%s names %s", path, transport.Find(text))
		}
	})
}

func TestBrokerRootIsSmall(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(root, "broker", "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	files = slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") })
	if len(files) == 0 || len(files) > maxBrokerRootFiles {
		t.Errorf("broker/ has %d source files, want 1 to %d", len(files), maxBrokerRootFiles)
	}
}

// forTests reports whether a package or a file serves tests, as proxytest and all of testkit do.
func forTests(path string) bool {
	ours := strings.HasPrefix(path, module) || strings.HasSuffix(path, ".go")
	return ours && testPaths.MatchString(strings.TrimPrefix(path, module))
}

var testPaths = regexp.MustCompile(`^tests/|^internal/testkit/|test(/|$)|_test\.go$`)

func TestTestkitIsForTestsOnly(t *testing.T) {
	for _, p := range packages(t) {
		if forTests(p.ImportPath) {
			continue
		}
		for _, imported := range p.Imports {
			if forTests(imported) {
				t.Errorf("%s imports %s", p.ImportPath, imported)
			}
		}
	}
}

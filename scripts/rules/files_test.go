// Package rules tests the rules for the code and the manual that no usual linter knows.
package rules

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const (
	module = "github.com/castor-mq/castor/"
	root   = "../.."
)

// eachFile calls f for every Go file that is not generated.
func eachFile(t *testing.T, f func(path string, text []byte)) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := strings.HasPrefix(d.Name(), ".") && d.Name() != ".."
		if d.IsDir() && (hidden || d.Name() == "testdata" || d.Name() == "interop") {
			return filepath.SkipDir
		}
		generated := strings.HasSuffix(path, "_gen.go") || strings.HasSuffix(path, ".pb.go")
		if d.IsDir() || !strings.HasSuffix(path, ".go") || generated {
			return nil
		}
		text, err := os.ReadFile(path)
		if err == nil {
			f(path, text)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// testPaths matches the files that serve tests, as those of proxytest and of testkit do.
var testPaths = regexp.MustCompile(`^tests/|^internal/testkit/|test(/|$)|_test\.go$`)

// eachSource calls f for the files of the product, except those under the given prefixes.
func eachSource(t *testing.T, except []string, f func(path, text string)) {
	eachFile(t, func(path string, text []byte) {
		path = strings.TrimPrefix(path, root+"/")
		if !hasAnyPrefix(path, except...) && !testPaths.MatchString(path) {
			f(path, string(text))
		}
	})
}

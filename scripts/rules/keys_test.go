package rules

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"unicode"
)

// TestEveryKeyIsTested fails for a key that package conf declares and that no test elsewhere names,
// by key or by field. The tests of conf show only that a value reaches a struct.
func TestEveryKeyIsTested(t *testing.T) {
	root := os.DirFS("../..")
	fields, named := map[string]string{}, map[string]bool{}
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "node_modules", "target", "out"}, entry.Name()) {
			return fs.SkipDir
		}
		inConf := path.Dir(name) == "conf"
		isTest := strings.HasSuffix(name, "_test.go") || strings.HasPrefix(name, "tests/")
		if inConf == isTest || !entry.Type().IsRegular() ||
			!slices.Contains([]string{".go", ".py", ".java"}, path.Ext(name)) {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		for line := range strings.Lines(string(text)) {
			if _, tag, ok := strings.Cut(line, "`conf:\""); ok && inConf {
				key, _, _ := strings.Cut(tag, `"`)
				fields[key] = strings.Fields(line)[0]
			} else if isTest {
				addWords(named, line)
			}
		}
		return err
	})
	if err != nil || len(fields) == 0 {
		t.Fatalf("found %d keys: %v", len(fields), err)
	}
	for key, field := range fields {
		if !named[key] && !named[field] {
			t.Errorf("%s needs a test of its effect outside conf/", key)
		}
	}
}

// addWords adds the dotted names of a line and their parts. Comments do not count.
func addWords(words map[string]bool, line string) {
	line, _, _ = strings.Cut(line, "// ")
	line, _, _ = strings.Cut(line, "# ")
	separates := func(r rune) bool { return r != '.' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	for word := range strings.FieldsFuncSeq(strings.ReplaceAll(line, `\n`, " "), separates) {
		words[word] = true
		for part := range strings.SplitSeq(word, ".") {
			words[part] = true
		}
	}
}

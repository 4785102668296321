package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// switchVariable is the environment variable that names the fault in force.
const switchVariable = "PLANTED_FAULT"

// switchSource is added to each package that has a fault.
const switchSource = `package %s; import "os"; var plantedFault = os.Getenv("` + switchVariable + `")`

var (
	insertion  = regexp.MustCompile(`<\[(.*?)\]>`)
	switchWord = regexp.MustCompile(`\bON\b`)
)

// locate adds the edit's insertions to those of its file, which are keyed by their offsets. Edits
// only insert, and are all located in the original source, so several faults can share a line.
func (e edit) locate(name string, source []byte, insertions map[int]string) error {
	parts := insertion.Split(e.text, -1)
	for i, part := range parts {
		parts[i] = "(" + strings.ReplaceAll(regexp.QuoteMeta(part), " ", `\s+`) + ")"
	}
	matches := regexp.MustCompile(strings.Join(parts, "")).FindAllSubmatchIndex(source, -1)
	if len(matches) != 1 {
		return fmt.Errorf("%s: %s has %d matches of %q, want 1", name, e.file, len(matches), e.text)
	}
	for i, inserted := range insertion.FindAllStringSubmatch(e.text, -1) {
		endOfPart := matches[0][2*i+3]
		insertions[endOfPart] += switchWord.ReplaceAllString(inserted[1], fmt.Sprintf("(plantedFault == %q)", name))
	}
	return nil
}

// plant returns the files that the faults change or add. Every line keeps its number.
func plant(tree fs.FS, faults []*fault) (map[string][]byte, error) {
	files, insertions := map[string][]byte{}, map[string]map[int]string{}
	var errs []error
	for _, f := range faults {
		for _, e := range f.edits {
			if files[e.file] == nil {
				source, err := fs.ReadFile(tree, e.file)
				if err != nil {
					return nil, fmt.Errorf("%s: %w", f.name, err)
				}
				files[e.file], insertions[e.file] = source, map[int]string{}
			}
			errs = append(errs, e.locate(f.name, files[e.file], insertions[e.file]))
		}
	}
	for name, texts := range insertions {
		for _, offset := range slices.Backward(slices.Sorted(maps.Keys(texts))) {
			files[name] = slices.Insert(files[name], offset, []byte(texts[offset])...)
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), name, files[name], parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files[path.Join(path.Dir(name), "planted_switch.go")] = fmt.Appendf(nil, switchSource, parsed.Name)
	}
	return files, errors.Join(errs...)
}

// writeOverlay writes the files into dir, and returns the argument for go's flag -overlay.
func writeOverlay(dir string, files map[string][]byte) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	replace := map[string]string{}
	for name, text := range files {
		replace[name] = flatPath(dir, name+".txt") // The suffix hides it from the pattern ./...
		if err := os.WriteFile(replace[name], text, 0o644); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o644)
}

func flatPath(dir, name string) string { return filepath.Join(dir, strings.ReplaceAll(name, "/", "-")) }

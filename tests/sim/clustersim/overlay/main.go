// Overlay writes the overlay with which tests/sim/clustersim/run builds the cluster simulation. Run it in the
// module's root.
//
//	overlay [-base FILE] GOROOT FOLDER
//
// It writes FOLDER/overlay.json for go's flag -overlay, and changed copies of source files beside it. The
// copies of Go's runtime take every choice from the environment variable GOSEED if that is set, and
// collect garbage each GOSEEDGC steps of virtual time. rules.go lists the changes.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

const simsyncImport = `${1}sync "github.com/castor-mq/castor/internal/testkit/simsync"`

var syncImport = regexp.MustCompile(`(?m)^(import |\t)"sync"$`)

// overlay is the content of the file that go's flag -overlay names.
type overlay struct{ Replace map[string]string }

// tree holds the changed files by their paths.
type tree map[string][]byte

func main() {
	base := flag.String("base", "", "an overlay whose files are taken in place of the module's")
	flag.Parse()
	log.SetFlags(0)
	if flag.NArg() != 2 {
		log.Fatal("usage: overlay [-base FILE] GOROOT FOLDER")
	}
	files, err := build(flag.Arg(0), *base)
	if err != nil {
		log.Fatal(err)
	}
	if err := files.write(flag.Arg(1)); err != nil {
		log.Fatal(err)
	}
}

func build(goroot, base string) (tree, error) {
	source := filepath.Join(goroot, "src")
	files := tree{
		filepath.Join(source, "runtime/seeded.go"):               runtimeAddition,
		filepath.Join(source, "internal/runtime/maps/seeded.go"): mapsAddition,
	}
	if base != "" {
		if err := files.load(base); err != nil {
			return nil, err
		}
	}
	var errs []error
	for _, r := range goRules {
		errs = append(errs, files.apply(source, r))
	}
	for _, r := range moduleRules {
		errs = append(errs, files.apply(".", r))
	}
	for _, root := range simsyncUsers {
		errs = append(errs, files.useSimsync(root))
	}
	return files, errors.Join(errs...)
}

// load adds the files of another overlay.
func (t tree) load(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var base overlay
	if err := json.Unmarshal(text, &base); err != nil {
		return fmt.Errorf("parse %s: %w", path, err)
	}
	for name, replacement := range base.Replace {
		t[name], err = os.ReadFile(replacement)
		if err != nil {
			return err
		}
	}
	return nil
}

func (t tree) read(path string) ([]byte, error) {
	if text, ok := t[path]; ok {
		return text, nil
	}
	return os.ReadFile(path)
}

func (t tree) apply(root string, r rule) error {
	path := filepath.Join(root, r.file)
	text, err := t.read(path)
	if err != nil {
		return err
	}
	matches := bytes.Count(text, []byte(r.old))
	if matches == 0 || (matches > 1 && !r.all) {
		return fmt.Errorf("%s has %d matches of %q: adapt tests/sim/clustersim/overlay/rules.go",
			path, matches, r.old)
	}
	t[path] = bytes.ReplaceAll(text, []byte(r.old), []byte(r.new))
	return nil
}

func (t tree) useSimsync(root string) error {
	return filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := t.read(path)
		if err != nil {
			return err
		}
		// The runtime runs cleanups outside the simulation, where they cannot wake a waiter of simsync.
		if syncImport.Match(text) && !bytes.Contains(text, []byte("runtime.AddCleanup")) {
			t[path] = syncImport.ReplaceAll(text, []byte(simsyncImport))
		}
		return nil
	})
}

func (t tree) write(dir string) error {
	result := overlay{Replace: map[string]string{}}
	for path, text := range t {
		result.Replace[path] = filepath.Join(dir, strings.ReplaceAll(path, "/", "_"))
		if err := os.WriteFile(result.Replace[path], text, 0o644); err != nil {
			return err
		}
	}
	text, err := json.Marshal(result)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "overlay.json"), text, 0o644)
}

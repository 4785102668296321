// Command notices prints the licences and notices of the code that a program links: those of Go,
// and those of each module that supplies a package or an embedded file on the given platform.
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

var (
	licenceName = regexp.MustCompile(`(?i)^(\w+-)?((un)?licen[cs]es?|copying)([-._].*)?$`)
	noticeName  = regexp.MustCompile(`(?i)^(notices?|patents|copyright|authors)(\.(txt|md|rst))?$`)
)

// pkg holds the members of `go list -json` that are used here.
type pkg struct {
	ImportPath, Dir string
	EmbedFiles      []string
	Module          *module // Nil in the standard library.
}

type module struct {
	Path, Version, Dir string
	Main               bool
	Replace            *module
}

func (m *module) String() string {
	name := strings.TrimSpace(m.Path + " " + m.Version)
	if m.Replace != nil {
		name += ", replaced by " + m.Replace.String()
	}
	return name
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("notices: ")
	target := flag.String("target", "", "the platform, such as linux_amd64")
	flag.Parse()
	if flag.NArg() != 1 {
		log.Fatal("usage: notices -target OS_ARCH PACKAGE")
	}
	if err := run(os.Stdout, *target, flag.Arg(0)); err != nil {
		log.Fatal(err)
	}
}

// run writes nothing unless every package has a licence.
func run(out io.Writer, target, program string) error {
	packages, err := list(target, program)
	if err != nil {
		return err
	}
	texts := map[string]map[string][]byte{} // By module, and then by the path in it.
	for _, p := range packages {
		if p.Module.Main {
			continue
		}
		name := p.Module.String()
		if texts[name] == nil {
			texts[name] = map[string][]byte{}
		}
		if err := collect(texts[name], p); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	names := slices.Sorted(maps.Keys(texts))
	var b bytes.Buffer
	fmt.Fprintf(&b, "On %s, this program contains the following software. Its licences and notices follow.\n\n", target)
	for _, name := range names {
		fmt.Fprintf(&b, "  %s\n", name)
	}
	for _, name := range names {
		for _, path := range slices.Sorted(maps.Keys(texts[name])) {
			fmt.Fprintf(&b, "\n%s\n%s: %s\n%[1]s\n\n%[4]s\n", strings.Repeat("=", 80), name, path, texts[name][path])
		}
	}
	_, err = b.WriteTo(out)
	return err
}

// list returns the packages of a program without cgo. Go itself is the module of the standard ones.
func list(target, program string) ([]pkg, error) {
	system, processor, ok := strings.Cut(target, "_")
	if !ok {
		return nil, fmt.Errorf("-target is %q, but must have the form OS_ARCH", target)
	}
	goCommand := func(args ...string) (*json.Decoder, error) {
		var stderr bytes.Buffer
		cmd := exec.Command("go", args...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+system, "GOARCH="+processor)
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("go %s: %w: %s", args[0], err, &stderr)
		}
		return json.NewDecoder(bytes.NewReader(out)), nil
	}
	var env struct{ GOROOT, GOVERSION string }
	d, err := goCommand("env", "-json")
	if err == nil {
		err = d.Decode(&env)
	}
	if err == nil {
		d, err = goCommand("list", "-deps", "-json=ImportPath,Dir,EmbedFiles,Module", program)
	}
	var packages []pkg
	for err == nil && d.More() {
		var p pkg
		err = d.Decode(&p)
		p.Module = cmp.Or(p.Module, &module{Path: "Go", Version: env.GOVERSION, Dir: env.GOROOT})
		packages = append(packages, p)
	}
	return packages, err
}

// collect adds the licences and notices that apply to a package. They are in its folder, in those
// of its embedded files, and in the folders above them, up to the root of its module.
func collect(texts map[string][]byte, p pkg) error {
	own, err := filepath.Rel(p.Module.Dir, p.Dir)
	if err != nil || !filepath.IsLocal(own) {
		return fmt.Errorf("package %s is not in its module's folder %q", p.ImportPath, p.Module.Dir)
	}
	folders := []string{own}
	for _, file := range p.EmbedFiles {
		folders = append(folders, filepath.Dir(filepath.Join(own, file)))
	}
	for _, folder := range folders {
		licensed := false
		for ; ; folder = filepath.Dir(folder) {
			found, err := readFolder(texts, p.Module.Dir, folder)
			if err != nil {
				return err
			}
			if licensed = licensed || found; folder == "." {
				break
			}
		}
		if !licensed {
			return fmt.Errorf("package %s has no licence file in %s", p.ImportPath, p.Module.Dir)
		}
	}
	return nil
}

// readFolder adds the texts of one folder of a module, and reports whether one is a licence.
func readFolder(texts map[string][]byte, root, folder string) (licensed bool, err error) {
	entries, err := os.ReadDir(filepath.Join(root, folder))
	for _, entry := range entries {
		isLicence := licenceName.MatchString(entry.Name())
		if !isLicence && !noticeName.MatchString(entry.Name()) {
			continue
		}
		paths := []string{filepath.Join(folder, entry.Name())}
		if entry.IsDir() {
			if paths, err = textsIn(root, paths[0]); err != nil {
				return false, err
			}
		}
		for _, path := range paths {
			if filepath.Ext(path) == ".go" {
				continue
			}
			text, err := os.ReadFile(filepath.Join(root, path))
			if err == nil && !utf8.Valid(text) { // Some old licences have a copyright sign of one byte.
				text, err = charmap.ISO8859_1.NewDecoder().Bytes(text)
			}
			if err != nil {
				return false, err
			}
			if len(bytes.TrimSpace(text)) > 0 {
				texts[filepath.ToSlash(path)] = text
				licensed = licensed || isLicence
			}
		}
	}
	return licensed, err
}

// textsIn lists the files of a folder such as LICENSES. A Go package of such a name has none.
func textsIn(root, folder string) (paths []string, err error) {
	entries, err := os.ReadDir(filepath.Join(root, folder))
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) == ".go" {
			return nil, nil
		}
		if !entry.IsDir() {
			paths = append(paths, filepath.Join(folder, entry.Name()))
		}
	}
	return paths, err
}

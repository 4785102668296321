package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// program makes the current folder a module that imports example.com/lib/sub everywhere and
// example.com/mac on macOS. It also requires example.com/unused, which has no licence.
func program(t *testing.T, more map[string]string) {
	files := map[string]string{
		"go.mod":         "module example.com/program\ngo 1.26\n",
		"main.go":        "package main\nimport _ \"example.com/lib/sub\"\nfunc main() {}",
		"main_darwin.go": "package main\nimport _ \"example.com/mac\"",
		"LICENSE":        "the program's own text",
		"lib/sub/sub.go": "package sub\nimport _ \"embed\"\n//go:embed fonts/a\nvar font string",

		"lib/sub/fonts/a": "a",
		"mac/mac.go":      "package mac",
		"mac/COPYING":     "the text for macOS",
	}
	for _, name := range []string{"lib", "mac", "unused"} {
		files[name+"/go.mod"] = "module example.com/" + name + "\ngo 1.26\n"
		files["go.mod"] += fmt.Sprintf("require example.com/%s v1.2.3\nreplace example.com/%[1]s => ./%[1]s\n", name)
	}
	maps.Copy(files, more)
	t.Chdir(t.TempDir())
	t.Setenv("GOPROXY", "off")
	for name, text := range files {
		check.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
		check.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
}

func TestOnlyLinkedCodeIsListed(t *testing.T) {
	program(t, map[string]string{
		"lib/LICENSE.md":            "the module's licence",
		"lib/NOTICE":                "the module's notice",
		"lib/licenses/second.txt":   "\xa9 in Latin-1",
		"lib/sub/LICENCE-MIT":       "the package's licence",
		"lib/sub/fonts/LICENSE.txt": "the font's licence",
		"lib/other/LICENSE":         "of a package that is not linked",
	})
	for _, target := range []string{"linux_amd64", "darwin_arm64"} {
		var out strings.Builder
		check.NoError(t, run(&out, target, "."))
		for text, want := range map[string]bool{
			"example.com/lib v1.2.3": true, "the module's licence": true, "the module's notice": true,
			"© in Latin-1": true, "the package's licence": true, "the font's licence": true,
			"The Go Authors": true, "Grant (Patents)": true, "the text for macOS": target == "darwin_arm64",
			"not linked": false, "unused": false, "the program's own text": false,
		} {
			if strings.Contains(out.String(), text) != want {
				t.Errorf("%s: %q is in the notices: %v, want %v", target, text, !want, want)
			}
		}
	}
}

func TestAModuleWithoutALicenceFails(t *testing.T) {
	program(t, map[string]string{
		"lib/LICENSE":             " \n",
		"lib/NOTICE":              "A notice grants nothing.",
		"lib/license.go":          "package lib",
		"lib/licenses/check.go":   "package licenses",
		"lib/licenses/README":     "This package checks licence keys.",
		"lib/other/LICENSE":       "of another package",
		"lib/sub/fonts/LICENSE.1": "of the font alone",
	})
	var out strings.Builder
	err := run(&out, "linux_amd64", ".")
	if err == nil || !strings.Contains(err.Error(), "example.com/lib/sub has no licence") || out.Len() > 0 {
		t.Errorf("got the error %v and %d bytes", err, out.Len())
	}
}

func TestBadArgumentsFail(t *testing.T) {
	program(t, nil)
	for _, c := range []struct{ target, program, want string }{
		{"linux", ".", "OS_ARCH"},
		{"linux_amd64", "./missing", "missing"},
	} {
		if err := run(t.Output(), c.target, c.program); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: got the error %v", c, err)
		}
	}
}

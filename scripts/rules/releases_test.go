package rules

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
)

func TestChangelogHasEveryRelease(t *testing.T) {
	changelog := manual.Pages(t, root)["CHANGELOG.md"]
	for line := range strings.Lines(string(check.Must(os.ReadFile(filepath.Join(root, "scripts/releases"))))) {
		number, commit, _ := strings.Cut(strings.TrimSpace(line), " ")
		_, section, _ := strings.Cut(changelog, "\n## "+number+"\n")
		if section, _, _ = strings.Cut(section, "\n## "); !strings.Contains(section, commit) {
			t.Errorf("CHANGELOG.md has no section %s that names the commit %s", number, commit)
		}
	}
}

func TestTagGivesEachReleaseItsTagOrChangesNothing(t *testing.T) {
	shell := inRepository(t)
	run := func(script, want string) {
		t.Helper()
		shell(script+"; echo exit $? tags $(git tag)", want+"\nexit 0")
	}
	run(`mkdir scripts && cp "$ROOT/scripts/tag" scripts && for version in 0.1.0 0.2.0; do
			git commit -q --allow-empty -m $version && echo $version $(git rev-parse --short HEAD) >>good
		done`, "exit 0 tags")
	list := func(line string) string { return "{ cat good; echo " + line + "; } >scripts/releases; scripts/tag" }
	run(list("0.3.0 1234567"), "lacks the commit 1234567.*exit 1 tags")
	run(list("0.3 HEAD"), "is no version.*exit 1 tags")
	run(list("0.3.0 $(git commit-tree -m other HEAD^{tree})"), "not on this branch.*exit 1 tags")
	run("cp good scripts/releases; git tag v0.2.0 HEAD~; scripts/tag", "v0.2.0 names.*exit 1 tags v0.2.0")
	run("git tag -d v0.2.0; scripts/tag && scripts/tag && git describe HEAD~", "\nv0.1.0\nexit 0 tags v0.1.0 v0.2.0")
}

func TestVulncheckSaysWhenItsDatabaseIsOutOfReach(t *testing.T) {
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip(err)
	}
	cmd := exec.CommandContext(t.Context(), filepath.Join(root, "scripts/vulncheck"))
	cmd.Env = append(os.Environ(), "GOVULNDB=file://"+t.TempDir())
	out, _ := cmd.CombinedOutput() // The exit code is checked below.
	check.Equal(t, "the exit code", cmd.ProcessState.ExitCode(), 77)
	check.Equal(t, string(out), strings.HasSuffix(string(out), "is out of reach.\n"), true)
}

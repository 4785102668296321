package rules

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// inRepository returns a function that runs a script in a new git repository, and matches the end of its output.
// The output ends with "exit" and the script's code. $ROOT is this project's folder.
func inRepository(t *testing.T, programs ...string) func(script, want string) {
	for _, program := range append(programs, "git") {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	dir := t.TempDir()
	run := func(script, want string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-c", script+"; echo exit $?")
		cmd.Dir = dir
		cmd.Env = []string{"HOME=" + dir, "PATH=" + os.Getenv("PATH"), "ROOT=" + check.Must(filepath.Abs(root))}
		if out := check.Must(cmd.CombinedOutput()); !regexp.MustCompile("(?s)" + want + "\n$").Match(out) {
			t.Fatalf("%s printed:\n%s\nwant %s", script, out, want)
		}
	}
	run("git init -q && git config user.name n && git config user.email n@example.com", "exit 0")
	return run
}

// withStages gives such a repository the script ./ci, whose arguments are a function of .ci and its arguments.
// Each step runs the file out/NAME.sh if there is one.
func withStages(t *testing.T) func(script, want string) {
	if runtime.GOOS != "linux" {
		t.Skip("the stages need Linux")
	}
	t.Parallel()
	run := inRepository(t, "pkill")
	run(`cp -r "$ROOT/.ci" . && mkdir out && echo out >.gitignore && cat >ci <<'END' &&
#!/usr/bin/env bash
set -euo pipefail
out=out stage_limit_seconds=${LIMIT:-600} seed=${SEED:-1}
source .ci/history.sh
declare_step() { "$1" "$2" sh -c '[ ! -f "$0" ] || . "$0"' "out/$2.sh"; }
declare_step prerequisite build
declare_step "${A:-stage}" a
for name in b.x b.y; do declare_step stage $name; done
"$@"
END
		chmod +x ci && git add . && git commit -qm first`, "exit 0")
	return run
}

// onlyResults replaces the output of ./ci by the results of its steps.
const onlyResults = ` >/dev/null; echo $? $(tail -n +2 out/times.tsv | cut -f 1,2)`

func TestGateRunsTheSelectedStagesAndPrintsTheirTimes(t *testing.T) {
	run := withStages(t)
	run("./ci gate --list", "^a\nb.x\nb.y\nexit 0")
	run("./ci gate", `\na +ok +\d+ +\d+\n.*passed in \d+ s\nexit 0`)
	run("./ci gate b"+onlyResults, "^0 build ok b.x ok b.y ok\nexit 0")
	run("./ci gate a x", "there is no stage x.*exit 2")
	run("flock out/lock ./ci gate", "another run uses out\nexit 2")
	run("echo 'exec 5>out/held; flock 5; sleep 600 &' >out/a.sh; ./ci gate a && flock -w 30 out/held true", "exit 0")
	run("echo exit 3 >out/a.sh; ./ci gate"+onlyResults, "^1 build ok a FAILED b.x ok b.y ok\nexit 0")
	run("echo sleep 600 >out/build.sh; LIMIT=1 ./ci gate"+onlyResults, "^1 build FAILED\nexit 0")
}

func TestIdleStageRunsBesideTheNextOneAndCanFailTheGate(t *testing.T) {
	run := withStages(t)
	run(`echo 'until grep -q b.x out/times.tsv; do sleep 0.1; done; chrt -p $$; exit 3' >out/a.sh;
		A=idle_stage ./ci gate`+onlyResults+"; cat out/a.log",
		"^1 build ok b.x ok a FAILED b.y ok\n.*SCHED_IDLE.*exit 0")
	run("echo exit 3 >out/a.sh; A=idle_stage ./ci gate a"+onlyResults, "^1 build ok a FAILED\nexit 0")
}

func TestSearchGoesOnWithTheStalestStages(t *testing.T) {
	run := withStages(t)
	const commit = "git commit -q --allow-empty -m next; "
	run("SEED=7 ./ci search 0 b.x; "+commit+"SEED=8 ./ci search 0 a; "+commit+"./ci search 0 --list",
		`\nb.y +- +never[ -]+\nb.x +ok +\w{12} +2 +7 [^\n]+\na +ok +\w{12} +1 +8 [^\n]+\n0 of 3 [^\n]+\nexit 0`)
	run("echo exit 1 >out/b.y.sh; ./ci search 0 b.y", "FAILED in [^\n]+\nexit 1")
	run("./ci search 0"+onlyResults, "^1 build ok b.x ok a ok b.y FAILED\nexit 0")
	run("echo exit 77 >out/b.y.sh; ./ci search 0 b.y", "\n2 of 3 stages.*checked nothing.*\n0 of 1 selected.*exit 0")
	run("echo touch edit >out/b.y.sh; ./ci search 0 b.y >/dev/null; rm edit out/b.y.sh; ./ci search 0 --list",
		`\nb.y +ok +\w+\+dirty +1 .*\n2 of 3 stages.*exit 0`)
	run("./ci search 0 b.y", "\n3 of 3 stages.*exit 0")
	run("echo exit 1 >out/a.sh; ./ci search 0 a", "\n2 of 3 stages.*exit 1")
	run("echo exit 77 >out/a.sh; ./ci search 0 a; ls out/*failed*", "\n2 of 3 stages.*out/a.failed-1.log.*exit 0")
	run("printf 'a\tok' >>out/history.tsv; ./ci search 0", `line \d+ of out/history.tsv is damaged.*exit 2`)
}

func TestSearchKeepsToItsBudget(t *testing.T) {
	run := withStages(t)
	run(`printf 'a\tok\tlost\t1\t900\tdate\n' >out/history.tsv; ./ci search 300`,
		"a: left out.*\n2 of 3 selected.*exit 0")
	run("./ci search 0 a", "\n1 of 1 selected.*exit 0")
	const cut = "./ci eval 'prepare; step a 2; report'" + onlyResults
	run(`echo 'trap "echo FAIL stopped; exit 1" TERM; sleep 600' >out/a.sh; `+cut, "^0 build ok a UNFINISHED\nexit 0")
	run(`printf 'FAIL case\ntimeout: sending signal\n' >out/a.log; ./ci failures_in a`, "^FAIL case.*exit 0")
	run("echo sleep 600 >out/a.sh; hang_margin_seconds=1 ./ci search 300 a", "FAILED in [^\n]+\nexit 1")
	run("MINUTES=1.5 .ci/search", "MINUTES=1.5 is not a whole number above 0\nexit 2")
}

func TestScriptsAreLintedUnlessTheFirstReleaseHadThem(t *testing.T) {
	run := inRepository(t, "shellcheck", "biome")
	run(`mkdir scripts templates && cp "$ROOT/scripts/lint-scripts" scripts && cp "$ROOT/biome.json" . &&
		printf '#!/bin/sh\nrm $1\n' >old && git add . && git commit -qm first &&
		echo 0.1.0 HEAD >scripts/releases && git mv old moved && scripts/lint-scripts`, "^exit 0")
	for file, text := range map[string]string{
		"new":           `#!/usr/bin/env bash\nrm $2\n`,
		"钩子.sh":         `# shellcheck shell=sh\nrm $2\n`,
		"templates/run": `#!/bin/sh\n{{- if .A}}\nrm $2 {{.B}}\n{{- end}}\n`,
		"page.js":       `undeclared();\n`,
	} {
		run("printf '"+text+"' >"+file+"; scripts/lint-scripts", file+":.*(SC2086|noUndeclaredVariables).*exit 1")
		run("rm "+file, "exit 0")
	}
}

package main

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// versionSetup makes a repository with the real Makefile and a program that prints its version.
const versionSetup = `mkdir -p repo/scripts repo/cmd/castor && cd repo &&
	cp "$ROOT/Makefile" "$ROOT/.gitignore" "$ROOT/.gitattributes" . && cp "$ROOT/scripts/version" scripts &&
	printf '0.1.0 1111111\n0.2.0 2222222\n' >scripts/releases &&
	printf 'module example.com/m\n' >go.mod &&
	echo 'package main; var version string; func main() { println("<" + version + ">") }' >cmd/castor/main.go &&
	git config --global user.name n && git config --global user.email n@example.com &&
	git init -q && git add . && git commit -qm first && git worktree add -q ../tree`

func TestVersionOfABuild(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip(err)
	}
	c := install(t)
	root, err := filepath.Abs(repositoryRoot)
	check.NoError(t, err)
	c.run("ROOT='"+root+"'; "+versionSetup, 0, "")
	// The build uses the caller's cache, which the test's own home would hide.
	goEnv := c.shell(`go env GOCACHE GOROOT`)
	goEnv.Dir, goEnv.Env = root, nil
	paths, err := goEnv.Output()
	check.NoError(t, err)
	c.run(`set -- $(echo '`+string(paths)+`'); cd tree && touch new &&
		GOCACHE=$1 PATH=$2/bin:$PATH GOFLAGS=-buildvcs=false make -s build 2>&1 |
		grep -Fx "<0.2.0-1-g$(git rev-parse --short=8 HEAD)+dirty>"`, 0, "")

	for _, step := range []struct{ change, want string }{
		{"cd tree && rm new", "0.2.0-1-g$commit"},
		{"cd repo && git archive --prefix=copy/ HEAD | tar -xC .. && cd ../copy", "0.2.0-g$(echo $commit | cut -c-7)"},
		{
			`cd tree && echo "0.3.0 $commit" >>scripts/releases && git commit -qam release`,
			"0.3.0-1-g$(git rev-parse --short=8 HEAD)",
		},
		{"cd repo && mkdir inner && cp -r scripts inner && cd inner", "devel"},
		{"cd repo/inner && echo 'gitdir: /missing' >.git", "devel"},
		{"cd repo && rm -r inner && git tag v1.2.3 && git tag vendor", "1.2.3"},
		{"cd repo && echo >>go.mod", "1.2.3+dirty"},
		{"cd repo && git commit -qam second", "1.2.3-1-g$(git rev-parse --short=8 HEAD)"},
		{"cd repo && export VERSION=v2.0.0", "2.0.0"},
	} {
		c.run("commit=$(git -C repo rev-parse --short=8 HEAD); "+step.change+
			` && scripts/version && test "$(scripts/version)" = "`+step.want+`"`, 0, "")
	}
	c.run("VERSION='1 2' make -C repo build", 2, "may have only letters")
}

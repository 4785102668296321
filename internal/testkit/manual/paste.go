package manual

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// Paste has a real shell run lines, and returns the arguments that each gives castor or mqadmin. It
// fails the test if a line runs anything else, and skips it if the shell is not installed.
func Paste(t testing.TB, shell string, lines ...string) (calls [][]string) {
	t.Helper()
	path, err := exec.LookPath(shell)
	if err != nil {
		t.Skip(err)
	}
	const programs = `castor() { printf '%s\0' $# "$@"; }; mqadmin() { castor "$@"; }` + "\n"
	var complaints strings.Builder
	cmd := exec.CommandContext(t.Context(), path)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"PATH=" + cmd.Dir, "HOME=" + cmd.Dir} // No other program can be found.
	cmd.Stdin = strings.NewReader(programs + strings.Join(lines, "\n") + "\n")
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil || complaints.Len() > 0 {
		t.Fatalf("%s does not run %.500q: %v: %.500s", shell, lines, err, &complaints)
	}
	for words := strings.Split(string(out), "\x00"); len(words) > 1; {
		count := check.Must(strconv.Atoi(words[0]))
		calls = append(calls, words[1:1+count])
		words = words[1+count:]
	}
	if len(calls) != len(lines) {
		t.Fatalf("%d lines have run %d commands", len(lines), len(calls))
	}
	return calls
}

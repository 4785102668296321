package mqadmin

import (
	"regexp"
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/manual"
)

// The manual may name a command alone. If it shows options, they must be valid and complete.
func TestManualCommandsParse(t *testing.T) {
	placeholder, parsed := regexp.MustCompile(`^[A-Z]+$|^\$`), 0
	for _, line := range append(manual.Commands(manual.Pages(t, "../../..")), manual.Remedies(t)...) {
		args := slices.Clone(line.Args)
		if line.Program == "castor" && slices.Index(args, "admin") == 0 {
			line.Program, args = "mqadmin", args[1:]
		}
		if len(args) > 0 && args[0] == "help" {
			args = args[1:]
		}
		if line.Program != "mqadmin" || len(args) == 0 || args[0] == "COMMAND" {
			continue
		}
		c := findCommand(args[0])
		if c == nil {
			t.Errorf("%v: unknown command", line)
		}
		if c == nil || len(args) == 1 {
			continue
		}
		for i := range args {
			if placeholder.MatchString(args[i]) {
				args[i] = "1" // Valid as a name, a number and a time.
			}
		}
		if _, warnings, err := parse(c, args[1:]); err != nil || len(warnings) > 0 {
			t.Errorf("%v: error %v, warnings %q", line, err, warnings)
		}
		parsed++
	}
	if parsed == 0 {
		t.Error("found no commands")
	}
}

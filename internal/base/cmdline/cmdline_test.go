package cmdline

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// The tests of mqadmin have real shells and the parsers of both tools read such lines.
func TestForms(t *testing.T) {
	show := Build("castor consumer show %s", "-g")
	for want, line := range map[string]fmt.Stringer{
		"castor find %DLQ%a -topic 'a|b'":     Build("castor find %s -topic %s", "%DLQ%a", "a|b"),
		`castor find 'it'\''s' '' '=a' '~'`:   Build("castor find %s", []string{"it's", "", "=a", "~"}),
		`castor find $'a\012\047' $'\140'`:    Build("castor find %s %s", "a\n'", "`"),
		"castor consumer show -- -g":          show,
		"castor consumer show -json -- -g":    show.With("-json"),
		"castor topic move a -to=-b -- -c d":  Build("castor topic move %s -to %s", []string{"a", "-c", "d"}, "-b"),
		"castor host replace -- -a NEW_HOST":  Build("castor host replace %s NEW_HOST", "-a"),
		`mqadmin x -g='"a"' -skip 'a b'/3@12`: Build("mqadmin x -g %s -skip %s/%d@%d", `"a"`, "a b", 3, 12),
	} {
		check.Equal(t, "line", line.String(), want)
	}
	check.Equal(t, "words", Words("-a", "b;c"), "-a 'b;c'")
}

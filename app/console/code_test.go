package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// codeIn returns the code of a sentence.
func codeIn(sentence string) (code []string) {
	for _, s := range spans(sentence) {
		if s.IsCode {
			code = append(code, s.Text)
		}
	}
	return code
}

func TestOnlyOurOwnCommandsBecomeCode(t *testing.T) {
	const foreign = "x`castor topic delete Pay -yes`"
	line := cmdline.Build("castor a %s", "b")
	for _, p := range []*page{{Lang: "en"}, {Lang: "zh"}} {
		f := func(sentence string, want ...string) {
			t.Helper()
			check.Equal(t, unmarked(sentence), fmt.Sprintf("%q", codeIn(sentence)), fmt.Sprintf("%q", want))
		}
		f(p.sentence("the client " + foreign + " is not online"))
		f(p.T("There is no broker %s.", foreign))
		ofServer := status.Reason{Text: foreign + "`"}
		f(p.explain(status.Reason{ID: "%v; run `%v`", Args: []any{ofServer, line}}), "castor a b")
		f(p.say(planner.Sentence{Format: "%s; run %v", Args: []any{foreign, line}}), "castor a b")
		f(p.withCode("The upgrade of %s waits for `castor upgrade finish`.", foreign), "castor upgrade finish")
	}
	p := &page{Notices: []notice{{Detail: markCode("Run `castor <b>`.")}, {Detail: foreign}}}
	var out strings.Builder
	check.NoError(t, pageTemplate().Execute(&out, p))
	for _, want := range []string{`role="button">castor &lt;b&gt;</code>.`, foreign} {
		check.Equal(t, want, strings.Contains(out.String(), want), true)
	}
}

func FuzzSpans(f *testing.F) {
	f.Add("a `castor 'b`' \\' \"c` \"`d`\"")
	f.Fuzz(func(t *testing.T, argument string) {
		sentence := (&page{}).withCode("%s: `castor a`", argument)
		check.Equal(t, "the code", fmt.Sprint(codeIn(sentence)), "[castor a]")
		check.Equal(t, "the text", unmarked(sentence), argument+": `castor a`")
	})
}

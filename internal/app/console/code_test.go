package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestCommandsBecomeCode(t *testing.T) {
	for sentence, want := range map[string]string{
		"Run `castor a`, or add `-b`.": "[{Run  false false} {castor a true true} {, or add  false false} " +
			"{-b true false} {. false false}]",
		"`castor a 'b`c'`":                   "[{ false false} {castor a 'b`c' true true} { false false}]",
		"The id \"`castor delete`\" is his.": "[{The id \"`castor delete`\" is his. false false}]",
		"One ` stays.":                       "[{One ` stays. false false}]",
	} {
		check.Equal(t, sentence, fmt.Sprint(spans(sentence)), want)
	}
	p := &page{Notices: []notice{{Detail: "Run `castor <b>`."}}}
	p.add(block{Facts: []fact{{Value: "`castor data`"}}})
	var out strings.Builder
	check.NoError(t, pageTemplate().Execute(&out, p))
	for _, want := range []string{`role="button">castor &lt;b&gt;</code>.`, "`castor data`"} {
		check.Equal(t, want, strings.Contains(out.String(), want), true)
	}
}

func FuzzSpans(f *testing.F) {
	f.Add("a `castor 'b`' \\' \"c` \"`d`\"")
	f.Fuzz(func(t *testing.T, sentence string) {
		var joined strings.Builder
		for _, s := range spans(sentence) {
			if s.IsCode {
				s.Text = asCode(s.Text)
			}
			joined.WriteString(s.Text)
		}
		check.Equal(t, "the spans", joined.String(), sentence)
	})
}

package status

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
)

// operands has the words that take the place of each placeholder in a remedy. A placeholder with no words does not
// apply to the case. One without an entry is a value that only the operator knows.
type operands map[string][]string

var (
	sentenceSyntax    = regexp.MustCompile(`.+?(\. |。|$)`)
	placeholderSyntax = regexp.MustCompile(`\b[A-Z][A-Z_]*\b`)
)

// Fill puts the real names into the text of a remedy, or into its translation. It leaves out each sentence that
// does not apply.
func (r Reason) Fill(text string) string {
	if r.operands == nil {
		return text
	}
	return strings.TrimSpace(sentenceSyntax.ReplaceAllStringFunc(text, func(sentence string) string {
		applies := true
		sentence = placeholderSyntax.ReplaceAllStringFunc(sentence, func(placeholder string) string {
			words, isKnown := r.operands[placeholder]
			if !isKnown {
				return placeholder
			}
			applies = applies && cmp.Or(words...) != ""
			return shellWords(words)
		})
		if !applies {
			return ""
		}
		return sentence
	}))
}

// remedy returns what a person must do about a case of a rule.
func (f *findings) remedy(rule alertrule.Rule, c adminext.Condition) Reason {
	r := Reason{Text: rule.Remedy, ID: rule.Remedy}
	if rule.Attribute != "" {
		r = reasonf("%v If this is intended, run `castor consumer update GROUP -attribute %s=false`.",
			r, rule.Attribute)
	}
	if rule.Operands == nil {
		rule.Operands = []string{"GROUP", "TOPIC"}
	}
	r.operands = operands{"ADDRESS": {c.Subject}}
	parts := []string{c.Subject, f.argText(alertrule.DetailHead, c), f.argText(alertrule.DetailTail, c)}
	for i, placeholder := range rule.Operands {
		r.operands[placeholder] = parts[i : i+1]
	}
	for _, name := range namers {
		maps.Copy(r.operands, name(&f.survey, c))
	}
	r.Text = r.Fill(r.Text)
	return r
}

// namers find the operands that a condition does not carry itself. Each returns nil for the alerts of the others.
var namers = []func(*survey, adminext.Condition) operands{
	(*survey).hostOperands,
	(*survey).storageOperands,
	(*survey).consumerOperands,
	(*survey).neighborOperands,
}

// run adds the command of castor that ends a problem.
func (r Reason) run(args ...string) Reason {
	return reasonf("%v; run `castor %s`", r, shellWords(args))
}

func shellWords(words []string) string {
	var quoted []string
	for _, word := range words {
		quoted = append(quoted, adminclient.ShellWord(word))
	}
	return strings.Join(quoted, " ")
}

// setOn returns the arguments that change settings of one broker group.
func setOn(group string, settings ...string) []string {
	return slices.Concat([]string{"config", "set"}, settings, []string{"-broker", group})
}

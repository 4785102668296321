package status

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/cmdline"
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

// IsRemedy reports whether a reason needs Fill. Such a reason consists only of Castor's own text, and Fill puts no
// backquote into it.
func (r Reason) IsRemedy() bool { return r.operands != nil }

// Fill puts the real names into the text of a remedy, or into its translation. It leaves out each sentence that
// does not apply.
func (r Reason) Fill(text string) string {
	if r.operands == nil {
		return text
	}
	return strings.TrimSpace(sentenceSyntax.ReplaceAllStringFunc(text, func(sentence string) string {
		if !r.operands.apply(sentence) {
			return ""
		}
		parts := strings.Split(sentence, "`")
		for i, part := range parts {
			if isCommand := i%2 == 1; isCommand {
				parts[i] = r.operands.fillCommand(part)
			} else {
				parts[i] = r.operands.fillProse(part)
			}
		}
		return strings.Join(parts, "`")
	}))
}

// apply reports whether every placeholder of a sentence applies to the case.
func (o operands) apply(sentence string) bool {
	return !slices.ContainsFunc(placeholderSyntax.FindAllString(sentence, -1), func(placeholder string) bool {
		words, isKnown := o[placeholder]
		return isKnown && cmp.Or(words...) == ""
	})
}

// fillCommand turns a command with placeholders into a pattern, and builds the command from that.
func (o operands) fillCommand(command string) string {
	var args []any
	pattern := placeholderSyntax.ReplaceAllStringFunc(command, func(placeholder string) string {
		switch words := o[placeholder]; len(words) {
		case 0:
			return placeholder
		case 1:
			args = append(args, words[0])
		default:
			args = append(args, words)
		}
		return "%s"
	})
	if args == nil {
		return command
	}
	return cmdline.Build(pattern, args...).String()
}

// fillProse quotes the names as a command would, because a person may copy them into one.
func (o operands) fillProse(text string) string {
	return placeholderSyntax.ReplaceAllStringFunc(text, func(placeholder string) string {
		if words, isKnown := o[placeholder]; isKnown {
			return cmdline.Words(words...)
		}
		return placeholder
	})
}

// remedy returns what a person must do about a case of a rule.
func (f *findings) remedy(rule alertrule.Rule, c adminext.Condition) Reason {
	r := Reason{Text: rule.Remedy, ID: rule.Remedy}
	if rule.Attribute != "" {
		r = reasonf("%v If this is intended, run `%v`.", r, rule.DeclineCommand())
	}
	if f.offersLastResort(rule, c) {
		r = reasonf("%v As a last resort: %v", r, Reason{Text: rule.LastResort, ID: rule.LastResort})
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
	r.brief = strings.TrimSuffix(r.Fill(rule.Next), ".")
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
func (r Reason) run(command cmdline.Line) Reason {
	return reasonf("%v; run `%v`", r, command).inBrief(briefOfCommand(command))
}

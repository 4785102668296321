package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// sentenceReaders are the functions that may search prose, because its writer offers nothing else.
var sentenceReaders = []string{
	// Apache's servers and Castor's releases.
	"DecodeBrokerStatus", "IsDenial", "RefusesOptionalAttribute", "BlamesDisk", "WithoutCodes", "IsQuotaRefusal",
	"IsBusyRefusal", "LacksCredentials", "IsDecided", "SaysDiskFull",
	"waitingReason",     // Released controllers offer the command of a rescue only in a sentence.
	"hasNegativeSerial", // Package x509 has no error type for it.
	"replacedEmptyBool", // All adjustments of conf have one kind.
	"ParseOperands",     // Package flag has no error types.
}

var (
	searchCall = regexp.MustCompile(`^(strings|bytes)\.(Contains|Has|Cut|Index|LastIndex|Split|Trim(Pre|Suf)fix)|` +
		`^fmt\.Sscan|\.(Match|Find(All)?)String`)
	// prose matches an expression for a remark or the text of an error, and a literal with two words.
	prose = regexp.MustCompile(`(?i:remark)|\.Error\b|Sprint\(err\)|"[^"]*[a-z]{2} [a-z]{2}[^"]*"`)
)

// proseSearches returns the calls of a file that search prose for anything but the end of a line.
func proseSearches(text string) (calls []string) {
	file := check.Must(parser.ParseFile(token.NewFileSet(), "", text, 0))
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			return !slices.Contains(sentenceReaders, n.Name.Name)
		case *ast.CallExpr:
			isProse := func(e ast.Expr) bool { return prose.MatchString(types.ExprString(e)) }
			if searchCall.MatchString(types.ExprString(n.Fun)) && slices.ContainsFunc(n.Args, isProse) &&
				types.ExprString(n.Args[len(n.Args)-1]) != `"\n"` {
				calls = append(calls, types.ExprString(n))
			}
		}
		return true
	})
	return calls
}

// A decision that rests on the words of a sentence changes when someone improves the sentence.
func TestNoDecisionRestsOnASentence(t *testing.T) {
	for call, want := range map[string]int{
		`strings.Contains(answer.Remark, word)`:    1,
		`strings.HasPrefix(replica.Error, prefix)`: 1,
		`pattern.FindStringSubmatch(err.Error())`:  1,
		`fmt.Sscanf(text, "waited for %d", &n)`:    1,
		`strings.Cut(err.Error(), "\n")`:           0,
		`strings.HasPrefix(topic, "%RETRY%")`:      0,
	} {
		check.Equal(t, call, len(proseSearches("package p; func f() {"+call+"}")), want)
	}
	except := []string{
		"internal/base/tablefile/", "store/state/", // bbolt turns the errors of the system into text.
		"app/chaos/faults_sites.go", // It checks that a log tells the operator the cause.
	}
	eachSource(t, except, func(path, text string) {
		for _, call := range proseSearches(text) {
			t.Errorf("%s: %s searches a sentence; use a code or a type, or see rocketmq/remarks.go", path, call)
		}
	})
}

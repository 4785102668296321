package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// variable stands for each part of a concatenation that is no literal.
const variable = "%v"

var (
	// joinedCommand matches a command in which a verb for text follows at most two words of the command's
	// name, or follows a flag. A sentence that merely mentions a command has more words before a verb.
	joinedCommand = regexp.MustCompile(`\b(castor( [a-z][\w-]*){1,2}|mqadmin [a-z]\w*)( [A-Z_]+)*` +
		`(( [^ ;,]+)*? --?[a-zA-Z][\w-]*)?[ =](\w+=)?['"]?%(\[\d\])?[sqv]`)
	// mention matches the sentences that joinedCommand takes for commands, and the examples of castor bench.
	mention = regexp.MustCompile(`^castor (init with|server uses|bench) `)
	// buildsCommand matches the functions whose first argument is a pattern of cmdline.Build.
	buildsCommand = regexp.MustCompile(`^cmdline\.Build$|\.With$|^v\.castor$`)
	// namesCommand matches the functions that take only the name of a command.
	namesCommand = regexp.MustCompile(`^flag\.NewFlagSet$`)
)

// flatten returns the text of a string literal, or of a concatenation.
func flatten(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if e.Kind == token.STRING {
			return check.Must(strconv.Unquote(e.Value))
		}
	case *ast.BinaryExpr:
		if e.Op == token.ADD {
			return flatten(e.X) + flatten(e.Y)
		}
	}
	return variable
}

// commandFaults returns the commands of a file that are joined with a name by hand, and the patterns of
// cmdline.Build that do not fit their arguments.
func commandFaults(text string) (faults []string) {
	patterns := map[ast.Node]bool{}
	ast.Inspect(check.Must(parser.ParseFile(token.NewFileSet(), "", text, 0)), func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			name := types.ExprString(n.Fun)
			if buildsCommand.MatchString(name) && len(n.Args) > 0 {
				if pattern, isLiteral := n.Args[0].(*ast.BasicLit); isLiteral {
					patterns[pattern] = true
					if name == "cmdline.Build" && strings.Count(pattern.Value, "%") != len(n.Args)-1 {
						faults = append(faults, pattern.Value)
					}
				}
			}
			return !namesCommand.MatchString(name)
		case *ast.BasicLit, *ast.BinaryExpr:
			commands := slices.DeleteFunc(joinedCommand.FindAllString(flatten(n.(ast.Expr)), -1), mention.MatchString)
			if len(commands) > 0 && !patterns[n] {
				faults = append(faults, commands[0])
				return false
			}
		}
		return true
	})
	return faults
}

// A name that is joined with a command by hand can be a pipe or a flag for the person who pastes it.
func TestPrintedCommandsAreBuiltFromWords(t *testing.T) {
	for code, want := range map[string]int{
		`f("run castor consumer show %s", g)`:                         1,
		`f("castor find " + id)`:                                      1,
		`f("castor topic delete '%[2]s'", a, b)`:                      1,
		`f("run mqadmin undoResetOffset " + "-g %s", g)`:              1,
		`f("castor consumer reset GROUP -to latest -topic " + topic)`: 1,
		`f("castor config set brokerName=%s", name)`:                  1,
		`cmdline.Build("castor topic delete " + topic)`:               1,
		`cmdline.Build("castor topic delete %s")`:                     1,
		`cmdline.Build("castor topic delete %s", topic)`:              0,
		`f("castor config set fileReservedTime=%d", hours)`:           0,
		`f("castor topic delete must still remove %s", topic)`:        0,
	} {
		check.Equal(t, code, len(commandFaults("package p; func f() {"+code+"}")), want)
	}
	eachSource(t, nil, func(path, text string) {
		for _, fault := range commandFaults(text) {
			t.Errorf("%s: build %q with cmdline.Build, and give each verb an argument", path, fault)
		}
	})
}

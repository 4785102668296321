package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// eachSourceNode visits the syntax of the product's hand-written files.
func eachSourceNode(t *testing.T, visit func(path string, n ast.Node)) {
	eachSource(t, nil, func(path, text string) {
		ast.Inspect(check.Must(parser.ParseFile(token.NewFileSet(), path, text, 0)), func(n ast.Node) bool {
			visit(path, n)
			return true
		})
	})
}

func hasAnyPrefix(s string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s, p) })
}

func TestReservedNamesAreSpelledOnce(t *testing.T) {
	// These properties are also the name of a proxy's mode and of a type of topic.
	homonyms := []string{"CLUSTER", "DELAY"}
	eachSourceNode(t, func(path string, n ast.Node) {
		literal, ok := n.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING || hasAnyPrefix(path, "internal/rocketmq/", "message/") {
			return
		}
		text := check.Must(strconv.Unquote(literal.Value))
		_, isProperty := rocketmq.Properties[text]
		if isProperty && !slices.Contains(homonyms, text) || text == rocketmq.HopField ||
			rocketmq.TopicIs(text, rocketmq.System) || rocketmq.IsSystemGroup(text) {
			t.Errorf("%s spells %s; take it from package rocketmq", path, text)
		}
	})
}

func TestEveryPropertyHasARow(t *testing.T) {
	eachSourceNode(t, func(path string, n ast.Node) {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || !hasAnyPrefix(spec.Names[0].Name, "Prop", "prop") || len(spec.Values) != 1 {
			return
		}
		if literal, ok := spec.Values[0].(*ast.BasicLit); ok && literal.Kind == token.STRING {
			if _, listed := rocketmq.Properties[check.Must(strconv.Unquote(literal.Value))]; !listed {
				t.Errorf("%s: %s has no row in rocketmq.Properties", path, literal.Value)
			}
		}
	})
}

func TestOnlyTheTablesMarkAndCopyRecords(t *testing.T) {
	// These show or keep a mark as it is, or read the log of another broker.
	verbatim := []string{
		"internal/rocketmq/", "message/", "app/cli/mqadmin/message.go",
		"broker/internal/replication/acting/acting.go",
		"store/dledger/writer.go",
	}
	eachSourceNode(t, func(path string, n ast.Node) {
		var name string
		if field, ok := n.(*ast.KeyValueExpr); ok {
			if key, ok := field.Key.(*ast.Ident); ok {
				name = key.Name
			}
		} else if selector, ok := n.(*ast.SelectorExpr); ok {
			name = selector.Sel.Name
		}
		if name == "PreparedOffset" && !hasAnyPrefix(path, verbatim...) {
			t.Errorf("%s uses the prepared offset; use rocketmq.Mark", path)
		}
		// A priority and an ended transaction are dropped by their values, and a policy is no record.
		if name == "Without" && !hasAnyPrefix(path, "internal/rocketmq/", "broker/internal/produce/priority.go",
			"broker/internal/produce/half.go", "broker/internal/metadata/access/") {
			t.Errorf("%s drops properties; use rocketmq.Copy", path)
		}
	})
}

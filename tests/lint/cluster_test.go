package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// ownLinks are the paths that may send requests to name servers and controllers in their own way.
var ownLinks = []string{
	"internal/cluster/", "broker/member/", "broker/internal/metadata/registrar/", "proxy/internal/upstream/link.go",
	"internal/cli/bench/elections_", // It simulates members and registrars.
	"namesrv/", "controller/",
	"broker/internal/rpc/routes.go", // It serves codes, some of which the other servers serve too.
}

// lookups have a method in package cluster, so that not even a cluster.Request may name them.
var lookups = []string{
	"GetRouteInfoByTopic", "GetBrokerClusterInfo", "GetBrokerMemberGroup", "ControllerGetMetadataInfo",
	"ControllerGetReplicaInfo",
}

// servedCodes returns the request codes in the route tables of name servers and controllers.
func servedCodes() (codes []string) {
	for _, path := range []string{"namesrv/handlers.go", "controller/api.go"} {
		text := string(check.Must(os.ReadFile(root + "/" + path)))
		for _, match := range regexp.MustCompile(`\{Code: code\.(\w+),`).FindAllStringSubmatch(text, -1) {
			codes = append(codes, match[1])
		}
	}
	return codes
}

// strayCodes returns those of the codes that a file may send other than in a cluster.Request. A
// case, a comparison, a key of a map and a route send nothing.
func strayCodes(text string, codes []string) (stray []string) {
	file := check.Must(parser.ParseFile(token.NewFileSet(), "", text, 0))
	ast.PreorderStack(file, nil, func(n ast.Node, stack []ast.Node) bool {
		name, ok := n.(*ast.SelectorExpr)
		if !ok || types.ExprString(name.X) != "code" || !slices.Contains(codes, name.Sel.Name) {
			return true
		}
		switch parent := stack[len(stack)-1].(type) {
		case *ast.CaseClause, *ast.BinaryExpr:
			return true
		case *ast.CallExpr:
			if strings.HasSuffix(types.ExprString(parent.Fun), ".route") {
				return true
			}
		case *ast.KeyValueExpr:
			// Packages that build on package cluster call its Request request.
			kind := stack[len(stack)-2].(*ast.CompositeLit).Type
			shared := kind != nil && slices.Contains([]string{"cluster.Request", "request"}, types.ExprString(kind))
			if parent.Key == n || shared && !slices.Contains(lookups, name.Sel.Name) {
				return true
			}
		}
		stray = append(stray, name.Sel.Name)
		return true
	})
	return stray
}

func TestNameServersAndControllersAreAskedThroughCluster(t *testing.T) {
	codes := servedCodes()
	for _, name := range lookups {
		check.Equal(t, name+" is in a route table", slices.Contains(codes, name), true)
	}
	for statement, want := range map[string]int{
		"client.Call(ctx, addr, code.PutKVConfig, nil, nil)":  1,
		"rc := code.ControllerElectMaster":                    1,
		"_ = own{Code: code.PutKVConfig}":                     1,
		"_ = cluster.Request{Code: code.GetRouteInfoByTopic}": 1,
		"_ = cluster.Request{Code: code.PutKVConfig}":         0,
		"client.Call(ctx, addr, code.SendMessage, nil, nil)":  0,
	} {
		check.Equal(t, statement, len(strayCodes("package p; func f() {"+statement+"}", codes)), want)
	}
	eachSource(t, ownLinks, func(path, text string) {
		if stray := strayCodes(text, codes); len(stray) > 0 {
			t.Errorf("%s sends %s itself; use package cluster", path, strings.Join(stray, ", "))
		}
	})
}

// Only the tools that start their own cluster may choose how to connect to it.
func TestToolsTakeTheirConnectionsFromCluster(t *testing.T) {
	own := regexp.MustCompile(`remoting\.New(Client|TLS)\(|net\.Dial`)
	except := []string{"internal/chaos/", "internal/server/dev/", "internal/server/"}
	eachSource(t, except, func(path, text string) {
		if (strings.HasPrefix(path, "internal/tools/") || strings.HasPrefix(path, "cmd/")) && own.MatchString(text) {
			t.Errorf("%s names %s; use cluster.OpenTool", path, own.FindString(text))
		}
	})
}

// eachSource calls f for the files of the product, except those under the given prefixes.
func eachSource(t *testing.T, except []string, f func(path, text string)) {
	eachFile(t, func(path string, text []byte) {
		path = strings.TrimPrefix(path, root+"/")
		if !hasAnyPrefix(path, except...) && !forTests(path) {
			f(path, string(text))
		}
	})
}

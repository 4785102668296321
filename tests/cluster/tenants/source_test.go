package tenants

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// repository is the root of the source, as seen from this package.
const repository = "../../.."

// source holds the declarations of some packages. The tables of routes hold functions, and a running
// program cannot ask a function what it decodes, so the search reads that from the source.
type source struct {
	types     map[string]ast.Expr        // By "package.Name".
	functions map[string][]*ast.FuncDecl // By their bare names.
	constants map[string]string          // The literal ones, by "package.Name".
	choices   map[string][]string        // The constants of each named type.
	literals  []*ast.CompositeLit
	selectors []string // These are the names with a dot that the source uses.
}

func readSource(folders ...string) *source {
	s := &source{
		types: map[string]ast.Expr{}, functions: map[string][]*ast.FuncDecl{},
		constants: map[string]string{}, choices: map[string][]string{},
	}
	for _, folder := range folders {
		for _, path := range check.Must(filepath.Glob(filepath.Join(repository, folder, "*.go"))) {
			if !strings.HasSuffix(path, "_test.go") {
				s.add(check.Must(parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)))
			}
		}
	}
	return s
}

func (s *source) add(file *ast.File) {
	prefix := file.Name.Name + "."
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.TypeSpec:
			s.types[prefix+n.Name.Name] = n.Type
		case *ast.FuncDecl:
			s.functions[n.Name.Name] = append(s.functions[n.Name.Name], n)
		case *ast.SelectorExpr:
			s.selectors = append(s.selectors, types.ExprString(n))
		case *ast.CompositeLit:
			s.literals = append(s.literals, n)
		case *ast.ValueSpec:
			if text, ok := firstLiteral(n.Values); ok {
				s.constants[prefix+n.Names[0].Name] = text
				typeName := prefix + types.ExprString(n.Type)
				s.choices[typeName] = append(s.choices[typeName], text)
			}
		}
	}
}

// firstLiteral returns the first of some expressions, if that is a number or a string.
func firstLiteral(list []ast.Expr) (text string, ok bool) {
	if len(list) == 0 {
		return "", false
	}
	literal, ok := list[0].(*ast.BasicLit)
	if !ok {
		return "", false
	}
	if text, err := strconv.Unquote(literal.Value); err == nil {
		return text, true
	}
	return literal.Value, true
}

// named returns the functions that an expression can mean. h.Send.Reply is a method of the type of the
// field Send of rpc.Handlers.
func (s *source) named(e ast.Expr) []*ast.FuncDecl {
	words := strings.Split(types.ExprString(e), ".")
	found := s.functions[words[len(words)-1]]
	handlers, hasHandlers := s.types["rpc.Handlers"].(*ast.StructType)
	if !hasHandlers || len(words) != 3 {
		return found
	}
	for _, f := range handlers.Fields.List {
		if f.Names[0].Name == words[1] {
			return slices.DeleteFunc(slices.Clone(found), func(d *ast.FuncDecl) bool {
				return d.Recv == nil || types.ExprString(d.Recv.List[0].Type) != "*"+types.ExprString(f.Type)
			})
		}
	}
	return nil
}

// reach returns the nodes of the functions that root names, and of those that they call, to some depth.
func (s *source) reach(root ast.Node, depth int) (nodes []ast.Node) {
	var next []*ast.FuncDecl
	for node := range ast.Preorder(root) {
		if e, ok := node.(ast.Expr); ok && !isSelectedIn(root, e) {
			next = append(next, s.named(e)...)
		}
	}
	seen := map[*ast.FuncDecl]bool{}
	for range depth {
		level := next
		next = nil
		for _, d := range level {
			if !seen[d] {
				seen[d] = true
				nodes = slices.AppendSeq(nodes, ast.Preorder(d))
				next = append(next, s.callees(d)...)
			}
		}
	}
	return nodes
}

// callees returns the plain functions that a function calls, and the methods of its receiver and its parameters.
func (s *source) callees(caller *ast.FuncDecl) (all []*ast.FuncDecl) {
	typeOf := map[string]string{}
	for _, f := range slices.Concat(cmp.Or(caller.Recv, &ast.FieldList{}).List, caller.Type.Params.List) {
		for _, name := range f.Names {
			typeOf[name.Name] = types.ExprString(f.Type)
		}
	}
	for node := range ast.Preorder(caller) {
		call, ok := node.(*ast.CallExpr)
		if !ok {
			continue
		}
		receiver, _, isMethod := strings.Cut(types.ExprString(call.Fun), ".")
		for _, d := range s.named(call.Fun) {
			isOwnMethod := d.Recv != nil && types.ExprString(d.Recv.List[0].Type) == typeOf[receiver]
			if isOwnMethod || !isMethod && d.Recv == nil {
				all = append(all, d)
			}
		}
	}
	return all
}

// isSelectedIn reports whether e is only a part of a name with dots.
func isSelectedIn(root ast.Node, e ast.Expr) bool {
	for node := range ast.Preorder(root) {
		if whole, ok := node.(*ast.SelectorExpr); ok && slices.Contains([]ast.Expr{whole.X, whole.Sel}, e) {
			return true
		}
	}
	return false
}

// shapeOf describes a type that is written in a package. path holds the names of the fields that lead to it.
func (s *source) shapeOf(pkg string, e ast.Expr, path string) *shape {
	switch t := e.(type) {
	case *ast.StarExpr:
		return s.shapeOf(pkg, t.X, path)
	case *ast.IndexExpr: // It is a header.Opt.
		return s.shapeOf(pkg, t.Index, path)
	case *ast.SelectorExpr:
		return s.shapeOf(types.ExprString(t.X), t.Sel, path)
	case *ast.ArrayType:
		if types.ExprString(t.Elt) == "byte" {
			return leaf(asText, path)
		}
		return &shape{form: asList, fields: []*shape{s.shapeOf(pkg, t.Elt, path)}}
	case *ast.MapType:
		key, item := s.shapeOf(pkg, t.Key, path+".name"), s.shapeOf(pkg, t.Value, path)
		return &shape{form: asTable, fields: []*shape{key, item}}
	case *ast.StructType:
		return &shape{form: asObject, fields: s.fieldsOf(pkg, t, path)}
	}
	name := types.ExprString(e)
	if declared := s.types[pkg+"."+name]; declared != nil {
		described := s.shapeOf(pkg, declared, path)
		described.choices = s.choices[pkg+"."+name]
		return described
	}
	switch {
	case name == "bool":
		return leaf(asBool, path)
	case strings.Contains(name, "int") || strings.HasPrefix(name, "float"):
		return leaf(asNumber, path)
	}
	return leaf(asText, path)
}

func (s *source) fieldsOf(pkg string, t *ast.StructType, path string) (fields []*shape) {
	for _, f := range t.Fields.List {
		if len(f.Names) == 0 {
			fields = append(fields, s.shapeOf(pkg, f.Type, path).fields...)
		}
		if len(f.Names) == 0 || f.Tag == nil {
			continue
		}
		tags := reflect.StructTag(strings.Trim(f.Tag.Value, "`"))
		options := strings.Split(tags.Get("h")+tags.Get("json"), ",")
		described := s.shapeOf(pkg, f.Type, path+"."+f.Names[0].Name)
		described.name = options[0]
		described.optional = tags.Get("h") != "" && !slices.Contains(options, "required")
		if alias, ok := strings.CutPrefix(options[len(options)-1], "alias="); ok {
			described.alias = alias
		}
		fields = append(fields, described)
	}
	return fields
}

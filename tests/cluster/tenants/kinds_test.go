package tenants

import (
	"go/ast"
	"go/parser"
	"go/types"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// kind is a request code, a method of gRPC or a route of the console.
type kind struct {
	name   string
	head   *shape // It has the fields of a header or of a form. gRPC has none.
	bodies []*shape
	code   code.Request
	method protoreflect.MethodDescriptor
}

// tables holds what the source says about remoting and the console, and what a proxy says about gRPC.
type tables struct {
	requests []*kind
	// ofClients has the requests that an application's rights can allow, ofProxies those of them that a proxy
	// knows, and ofNames those of a name server.
	ofClients, ofProxies, ofNames []*kind
	pages, methods                []*kind
	// fields has the fields of all headers, and those that Castor has added to the protocol.
	fields []*shape
	// answers has the bodies with which clients answer events.
	answers map[code.Request]*shape
}

var (
	batchShape = &shape{form: asBatch, fields: []*shape{
		{form: asObject, fields: []*shape{{name: "body", role: messageBody}, {name: "properties", form: asProperties}}},
	}}
	textShapes = []*shape{{role: topicName}, {role: groupName}, {role: attributes}, {}}
)

func readTables() *tables {
	declared := readSource("remoting/code", "remoting/header", "remoting/body", "internal/rocketmq",
		"internal/rocketmq/*", "broker/internal/kinds/static")
	brokers, names, rights := readSource("broker/internal/rpc"), readSource("namesrv"), readSource("internal/auth")
	all := &tables{pages: readPages(), answers: map[code.Request]*shape{
		code.GetConsumerRunningInfo:      declared.shapeNamed("body.ConsumerRunningInfo"),
		code.ConsumeMessageDirectly:      declared.shapeNamed("body.ConsumeMessageDirectlyResult"),
		code.GetConsumerStatusFromClient: declared.shapeNamed("body.GetConsumerStatusBody"),
	}}
	proxied := map[string]bool{}
	for _, name := range readSource("proxy/internal/relay").selectors {
		proxied[declared.constants[name]] = true
	}
	for _, rc := range slices.Sorted(code.Requests()) {
		k := &kind{name: rc.String(), code: rc, head: &shape{form: asObject}}
		k.learnFromRights(declared, rights)
		k.learn(declared, brokers)
		if k.learn(declared, names) {
			all.ofNames = append(all.ofNames, k)
		}
		k.complete()
		all.requests = append(all.requests, k)
		all.ofClients = append(all.ofClients, slices.Repeat([]*kind{k}, weightOf(rc))...)
		if proxied[strconv.Itoa(int(rc))] {
			all.ofProxies = append(all.ofProxies, slices.Repeat([]*kind{k}, weightOf(rc))...)
		}
		all.fields = append(all.fields, k.head.fields...)
	}
	for _, name := range slices.Sorted(maps.Keys(declared.constants)) {
		if strings.HasSuffix(name, "Field") {
			added := untyped(declared.constants[name])
			all.fields = append(all.fields, slices.Repeat([]*shape{added}, 20)...)
		}
	}
	return all
}

// weightOf prefers the requests that do most for an application.
func weightOf(rc code.Request) int {
	switch needs := auth.NeedsOf(rc); {
	case needs.Lasting || needs.LMQs || needs.Message != nil:
		return 8
	case needs.AnyUser || needs.Actions&(auth.Pub|auth.Sub) != 0:
		return 3
	case needs.Actions != 0 && !needs.Cluster:
		return 1
	}
	return 0
}

func (s *source) shapeNamed(typeName string) *shape {
	return s.shapeOf("", check.Must(parser.ParseExpr(typeName)), "")
}

// learn adds the header and the bodies that a server's handler decodes. It reports whether the server has
// a route for the request.
func (k *kind) learn(declared, server *source) (isServed bool) {
	for _, row := range server.literals {
		if len(row.Elts) < 2 || declared.constants[codeNameIn(row)] != strconv.Itoa(int(k.code)) {
			continue
		}
		isServed = true
		for _, node := range server.reach(row.Elts[len(row.Elts)-1], 2) {
			switch n := node.(type) {
			case *ast.Field:
				name := strings.TrimPrefix(types.ExprString(n.Type), "*")
				if strings.HasPrefix(name, "header.") && len(k.head.fields) == 0 {
					k.head = declared.shapeNamed(name)
				}
			case *ast.ValueSpec:
				k.addBody(declared, n.Type)
			case *ast.FuncDecl:
				if results := n.Type.Results; results != nil && n.Name.Name == "decode" {
					k.addBody(declared, results.List[0].Type)
				}
			}
		}
	}
	return isServed
}

// learnFromRights adds the body in which the table of rights finds the resources of the request.
func (k *kind) learnFromRights(declared, rights *source) {
	for _, table := range rights.literals {
		for _, e := range table.Elts {
			row, ok := e.(*ast.KeyValueExpr)
			if !ok || declared.constants[types.ExprString(row.Key)] != strconv.Itoa(int(k.code)) {
				continue
			}
			for _, node := range rights.reach(row.Value, 1) {
				if f, ok := node.(*ast.FuncDecl); ok && f.Type.Params.NumFields() == 1 {
					k.addBody(declared, f.Type.Params.List[0].Type)
				}
			}
		}
	}
}

// addBody ignores the types that are not those of the protocol's bodies.
func (k *kind) addBody(declared *source, e ast.Expr) {
	name := strings.TrimPrefix(types.ExprString(e), "*")
	_, isChoice := declared.types[name].(*ast.Ident)
	if declared.types[strings.TrimPrefix(name, "[]")] != nil && !isChoice && !strings.HasPrefix(name, "header.") {
		k.bodies = append(k.bodies, declared.shapeNamed(name))
	}
}

// codeNameIn returns the first element of a route, such as "code.SendMessage".
func codeNameIn(row *ast.CompositeLit) string {
	if keyed, ok := row.Elts[0].(*ast.KeyValueExpr); ok {
		return types.ExprString(keyed.Value)
	}
	return types.ExprString(row.Elts[0])
}

// complete adds what the table of rights knows, and gives every request a body and the name of a broker.
func (k *kind) complete() {
	needs := auth.NeedsOf(k.code)
	hasBroker := false
	for _, f := range k.head.fields {
		if needs.Message != nil && f.name == needs.Message.OffsetField {
			f.role = position
		}
		hasBroker = hasBroker || f.role == brokerName
	}
	if !hasBroker {
		k.head.fields = append(k.head.fields, &shape{name: "bname", role: brokerName})
	}
	switch {
	case k.code == code.SendBatchMessage:
		k.bodies = []*shape{batchShape}
	case needs.LMQs || rocketmq.IsSend(k.code):
		k.bodies = []*shape{{role: messageBody}}
	case len(k.bodies) == 0:
		k.bodies = textShapes
	}
}

// readPages returns the console's routes, each with the parameters that its handler reads.
func readPages() (pages []*kind) {
	console := readSource("app/console")
	for node := range ast.Preorder(console.functions["routes"][0]) {
		route, ok := node.(*ast.KeyValueExpr)
		if !ok {
			continue
		}
		pattern, _ := firstLiteral([]ast.Expr{route.Key})
		isNumber := map[string]bool{}
		for _, inner := range console.reach(route.Value, 3) {
			if call, ok := inner.(*ast.CallExpr); ok && readsParameter(console, call) {
				name, _ := firstLiteral(call.Args)
				isNumber[name] = isNumber[name] || strings.HasSuffix(types.ExprString(call.Fun), ".number")
			}
		}
		k := &kind{name: strings.TrimSuffix(pattern, "{$}"), head: &shape{form: asObject}}
		for _, name := range slices.Sorted(maps.Keys(isNumber)) {
			parameter := untyped(name)
			if isNumber[name] {
				parameter.form, parameter.optional = asNumber, false
			}
			k.head.fields = append(k.head.fields, parameter)
		}
		pages = append(pages, k)
	}
	return pages
}

// readsParameter recognizes the calls of Form.Has, and of the functions whose first parameter is a name.
func readsParameter(console *source, call *ast.CallExpr) bool {
	if _, hasLiteral := firstLiteral(call.Args); !hasLiteral {
		return false
	}
	takesName := slices.ContainsFunc(console.named(call.Fun), func(d *ast.FuncDecl) bool {
		first := d.Type.Params.List
		return d.Recv != nil && len(first) > 0 && len(first[0].Names) > 0 && first[0].Names[0].Name == "name"
	})
	return takesName || strings.HasSuffix(types.ExprString(call.Fun), "Form.Has")
}

// methodsOf returns the methods of a gRPC service.
func methodsOf(service protoreflect.ServiceDescriptor) (methods []*kind) {
	for i := range service.Methods().Len() {
		m := service.Methods().Get(i)
		methods = append(methods, &kind{
			name: "gRPC " + string(m.Name()), method: m,
			bodies: []*shape{shapeOfMessage(m.Input(), "")},
		})
	}
	return methods
}

func shapeOfMessage(m protoreflect.MessageDescriptor, path string) *shape {
	if m.ParentFile().Package() == "google.protobuf" {
		return leaf(asTime, path)
	}
	described := &shape{form: asObject}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		inner := shapeOfField(f, path+"."+string(f.Name()))
		inner.name, inner.tag = string(f.Name()), f.Number()
		inner.optional = f.HasOptionalKeyword()
		if oneOf := f.ContainingOneof(); oneOf != nil && !oneOf.IsSynthetic() {
			inner.oneOf = string(oneOf.Name())
		}
		if f.Cardinality() == protoreflect.Repeated {
			inner = &shape{name: inner.name, form: asList, fields: []*shape{inner}}
		}
		described.fields = append(described.fields, inner)
	}
	return described
}

func shapeOfField(f protoreflect.FieldDescriptor, path string) *shape {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return shapeOfMessage(f.Message(), path)
	case protoreflect.StringKind, protoreflect.BytesKind:
		return leaf(asText, path)
	case protoreflect.BoolKind:
		return leaf(asBool, path)
	}
	described := leaf(asNumber, path)
	if enum := f.Enum(); enum != nil {
		for i := range enum.Values().Len() {
			described.choices = append(described.choices, strconv.Itoa(int(enum.Values().Get(i).Number())))
		}
	}
	return described
}

func (all *tables) kindOf(rc code.Request) *kind {
	return all.requests[slices.IndexFunc(all.requests, func(k *kind) bool { return k.code == rc })]
}

func (k *kind) isSend() bool { return rocketmq.IsSend(k.code) || k.name == "gRPC SendMessage" }

// has reports whether a field of the request has a role.
func (k *kind) has(r role) bool {
	var has func(*shape) bool
	has = func(s *shape) bool { return s != nil && (s.role == r || slices.ContainsFunc(s.fields, has)) }
	return has(k.head) || slices.ContainsFunc(k.bodies, has)
}

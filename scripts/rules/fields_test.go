package rules

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

const (
	headerPackage = module + "remoting/header"
	grpcPackage   = module + "proxy/internal/mqv2"
)

// unreadFields lists, by reason, the fields of requests that no server reads. A type's name stands
// for all its fields.
var unreadFields = map[string]string{
	"Apache's servers do not act on them either.": `
		header.RpcRequest.NS header.RpcRequest.NSD header.RpcRequest.Oway header.SendMessageRequest.NSD
		header.SendMessageRequest.Oway header.PullMessageRequest.MaxMsgBytes header.GetMaxOffsetRequest.Committed
		header.CreateTopicRequest.DefaultTopic header.RecallMessageRequest.ProducerGroup
		mqv2.SystemProperties.BodyDigest mqv2.Digest mqv2.EndTransactionRequest.TraceContext
		mqv2.ForwardMessageToDeadLetterQueueRequest.DeliveryAttempt
		mqv2.ForwardMessageToDeadLetterQueueRequest.MaxDeliveryAttempts`,
	"They come from another machine's clock.": `
		header.PopMessageRequest.BornTime header.NotificationRequest.BornTime header.ElectMasterRequest.InvokeTime
		header.PopLiteMessageRequest.BornTime
		header.AlterSyncStateSetRequest.InvokeTime header.CleanControllerBrokerDataRequest.InvokeTime
		header.RegisterBrokerToControllerRequest.InvokeTime`,
	"They repeat what an offset, a handle or the stored message says.": `
		header.ConsumerSendMsgBackRequest.OriginTopic header.ViewMessageRequest.Topic header.EndTransactionRequest.MsgID
		header.ResumeCheckHalfMessageRequest.Topic mqv2.ChangeInvisibleDurationRequest.MessageId
		mqv2.ForwardMessageToDeadLetterQueueRequest.MessageId`,
	"The connection, the session or the address identifies the sender and the receiver.": `
		header.SendMessageRequest.BName header.UnregisterClientRequest.ClientID header.HandOverRequest.BrokerName
		header.UnRegisterBrokerRequest.BrokerID header.QueryDataVersionRequest.BrokerID mqv2.HeartbeatRequest
		mqv2.NotifyClientTerminationRequest`,
	"The heartbeat sets the unit flag of a retry topic.": "header.ConsumerSendMsgBackRequest.UnitMode",
	"They are passed on or returned as they came.": `
		header.CheckTransactionStateRequest header.GetConsumerRunningInfoRequest.JstackEnable
		header.ConsumeMessageDirectlyResultRequest mqv2.Endpoints mqv2.Address`,
	"Only servers set them.": `
		mqv2.SystemProperties.StoreTimestamp mqv2.SystemProperties.StoreHost mqv2.SystemProperties.ReceiptHandle
		mqv2.SystemProperties.QueueId mqv2.SystemProperties.QueueOffset mqv2.SystemProperties.InvisibleDuration
		mqv2.SystemProperties.DeliveryAttempt mqv2.SystemProperties.DeadLetterQueue mqv2.DeadLetterQueue
		mqv2.MessageQueue.Permission mqv2.MessageQueue.AcceptMessageTypes mqv2.Broker.Id mqv2.Broker.Endpoints
		mqv2.SendResultEntry mqv2.Settings.Metric mqv2.Metric`,
	"They describe the client's own behaviour.": `
		mqv2.Settings.BackoffPolicy mqv2.RetryPolicy mqv2.UA`,
	"Its alternatives have getters of their own.": "mqv2.TelemetryCommand.Command",
	"Castor has no RocksDB, and says so whatever is asked.": `
		header.CheckRocksdbCqWriteProgressRequest header.ExportRocksDBConfigToJsonRequest`,
	"Replicas learn their roles from the controllers, and offsets from each other.": `
		header.NotifyBrokerRoleChangedRequest header.ExchangeHAInfoRequest header.BrokerHeartbeatRequest.ConfirmOffset`,
}

// A field that is decoded and then forgotten makes a request succeed and do something else.
func TestEveryFieldOfARequestIsReadOrExplained(t *testing.T) {
	used := serverUses(t)
	explained := strings.Fields(strings.Join(slices.Collect(maps.Values(unreadFields)), " "))
	for _, request := range used.requests {
		fields := request.Underlying().(*types.Struct)
		for i := range fields.NumFields() {
			f, tag := fields.Field(i), fields.Tag(i)
			if tag == "" || !f.Exported() || used.read[f] {
				continue
			}
			owner := f.Pkg().Name() + "." + request.Obj().Name()
			if name := owner + "." + f.Name(); !slices.Contains(explained, owner) && !slices.Contains(explained, name) {
				t.Errorf("no server reads %s: serve it, refuse it in package unsupported, or explain it here", name)
			}
		}
	}
	if len(used.requests) < 100 {
		t.Errorf("only %d types of requests were found", len(used.requests))
	}
}

// uses is what the servers do with the types of the two protocols.
type uses struct {
	requests []*types.Named // They are the parameter of some function, or a part of one that is.
	read     map[*types.Var]bool
}

// serverUses type-checks the servers' packages that import a protocol, against compiled imports.
func serverUses(t *testing.T) *uses {
	cmd := exec.Command("go", "list", "-export", "-deps", "-json=ImportPath,Imports,Dir,GoFiles,Export",
		"./broker", "./namesrv", "./controller", "./proxy", "./app/server/container")
	cmd.Dir, cmd.Stderr = root, os.Stderr
	listed := json.NewDecoder(bytes.NewReader(check.Must(cmd.Output())))
	exports, positions := map[string]string{}, token.NewFileSet()
	config := types.Config{Importer: importer.ForCompiler(positions, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})}
	u := &uses{read: map[*types.Var]bool{}}
	for listed.More() { // A package follows its imports.
		var p struct {
			ImportPath, Dir, Export string
			Imports, GoFiles        []string
		}
		check.NoError(t, listed.Decode(&p))
		exports[p.ImportPath] = p.Export
		if !slices.Contains(p.Imports, headerPackage) && !slices.Contains(p.Imports, grpcPackage) {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			path := filepath.Join(p.Dir, name)
			files = append(files, check.Must(parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)))
		}
		info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
		check.Must(config.Check(p.ImportPath, positions, files, info))
		for _, file := range files {
			u.addFile(file, info)
		}
	}
	return u
}

func (u *uses) addFile(file *ast.File, info *types.Info) {
	assigned := map[ast.Expr]bool{}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for _, left := range n.Lhs {
				assigned[left] = true
			}
		case *ast.SelectorExpr:
			if !assigned[n] {
				u.addUse(info.Uses[n.Sel])
			}
		case *ast.FuncType:
			for _, parameter := range n.Params.List {
				if pointer, ok := parameter.Type.(*ast.StarExpr); ok {
					if name, ok := pointer.X.(*ast.SelectorExpr); ok && !strings.HasSuffix(name.Sel.Name, "Response") {
						u.addRequest(info.Uses[name.Sel].Type())
					}
				}
			}
		}
		return true
	})
}

// addUse notes a field that is read, itself or through its getter.
func (u *uses) addUse(object types.Object) {
	if method, ok := object.(*types.Func); ok && method.Signature().Recv() != nil {
		name := strings.TrimPrefix(method.Name(), "Get")
		object, _, _ = types.LookupFieldOrMethod(method.Signature().Recv().Type(), true, method.Pkg(), name)
	}
	if field, ok := object.(*types.Var); ok {
		u.read[field] = true
	}
}

// addRequest notes a struct of a protocol, and the structs in it.
func (u *uses) addRequest(t types.Type) {
	switch t := t.(type) {
	case *types.Pointer:
		u.addRequest(t.Elem())
	case *types.Slice:
		u.addRequest(t.Elem())
	case *types.Named:
		fields, ok := t.Underlying().(*types.Struct)
		if !ok || t.TypeArgs() != nil || slices.Contains(u.requests, t) ||
			t.Obj().Pkg().Path() != headerPackage && t.Obj().Pkg().Path() != grpcPackage {
			return
		}
		u.requests = append(u.requests, t)
		for f := range fields.Fields() {
			u.addRequest(f.Type())
		}
	}
}

package javasync

import (
	"context"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
)

// answering returns a master that answers two requests with codes, and with one row on success.
func answering(t *testing.T, topics, modes code.Response) *master {
	route := func(rc code.Request, answer code.Response, text string) remoting.Route {
		return remoting.Route{Code: rc, Serve: func(r *remoting.Request) error {
			r.Reply(answer, "", nil, remoting.Bytes([]byte(text)))
			return nil
		}}
	}
	return serving(t, []remoting.Route{
		route(code.GetAllTopicConfig, topics, `{"topicConfigTable":{"T":{"topicName":"T","perm":6}}}`),
		route(code.GetAllMessageRequestMode, modes, ""),
	})
}

func serving(t *testing.T, routes []remoting.Route) *master {
	router := remoting.NewRouter(zap.NewNop(), routes)
	server := check.Must(remoting.NewServer(remoting.ServerConfig{Addr: "127.0.0.1:0"}, router, zap.NewNop()))
	served, client := lifecycle.New(context.Background()), remoting.NewClient(nil, nil)
	served.Go("master", server.Run)
	t.Cleanup(func() {
		client.Close()
		check.NoError(t, served.Stop())
	})
	return &master{Syncer: &Syncer{Client: client}, addr: server.Addr().String()}
}

func TestOnlyRequestModesMayBeUnsupported(t *testing.T) {
	files := map[code.Request]string{
		code.GetAllTopicConfig: "topics.json", code.GetAllMessageRequestMode: "messageRequestMode.json",
	}
	const unsupported = code.RequestCodeNotSupported
	for name, c := range map[string]struct{ topics, modes, refusal code.Response }{
		"release 4":     {code.Success, unsupported, 0},
		"modes refused": {code.Success, code.NoPermission, code.NoPermission},
		"no topics":     {unsupported, unsupported, unsupported},
	} {
		rows, err := answering(t, c.topics, c.modes).rows(t.Context(), files)
		check.Equal(t, name+": refusal", cluster.Code(err), c.refusal)
		check.Equal(t, name+": has rows", len(rows) > 0, c.refusal == 0)
	}
}

func TestEmptyReplicaDoesNotJoinAMasterWhoseDataItWouldHide(t *testing.T) {
	var routes []remoting.Route
	for rc, text := range map[code.Request]string{
		code.GetBrokerRuntimeInfo:          `{"table":{"commitLogMinOffset":"0","commitLogMaxOffset":"0"}}`,
		code.GetBrokerConfig:               "enableLmq=true\ntimerRocksDBEnable=true",
		code.GetAllTopicConfig:             `{"topicConfigTable":{"S":{"attributes":{"cleanup.policy":"COMPACTION"}}}}`,
		code.GetAllSubscriptionGroupConfig: "{}", code.GetAllMessageRequestMode: "{}", code.GetAllDelayOffset: "{}",
		code.GetAllConsumerOffset: `{"offsetTable":{"%LMQ%a@G":{0:1}}}`,
	} {
		routes = append(routes, remoting.Route{Code: rc, Serve: func(r *remoting.Request) error {
			return r.OK(nil, []byte(text))
		}})
	}
	m, dir := serving(t, routes), t.TempDir()
	cfg := store.Config{Root: dir, CommitLogDir: dir + "/log", SegmentSize: 1 << 16, QueueFile: 2000, Replicated: true}
	core, logs := observer.New(zap.WarnLevel)
	m.Store, m.Clock = check.Must(store.Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop())), clock.Real{}
	m.Log = zap.New(core)
	defer func() { check.NoError(t, m.Store.Close()) }()

	_, err := m.Inspect(t.Context(), m.addr)
	for _, name := range []string{`topic "S"`, "key timerRocksDBEnable", "takeOverDespiteLosses"} {
		check.Equal(t, name, err != nil && strings.Contains(err.Error(), name), true)
	}
	m.DespiteLosses = true
	check.Must(m.Inspect(t.Context(), m.addr))
	m.DespiteLosses = false
	check.NoError(t, m.Store.DeferJavaImport()) // It has joined.
	check.Must(m.Inspect(t.Context(), m.addr))
	check.NoError(t, m.checkConfig(t.Context()))
	for range 2 {
		check.NoError(t, m.read(t.Context()))
	}
	check.Equal(t, "warnings", logs.FilterFieldKey("losses").Len(), 1)
}

func TestAMissingBoundOfTheLogIsNotReadAsZero(t *testing.T) {
	for _, key := range []string{"commitLogMinOffset", "commitLogMaxOffset"} {
		m := serving(t, []remoting.Route{{Code: code.GetBrokerRuntimeInfo, Serve: func(r *remoting.Request) error {
			return r.OK(nil, []byte(`{"table":{"`+key+`":"0"}}`))
		}}})
		_, err := m.extent(t.Context())
		check.Equal(t, "refused with only "+key, err != nil && strings.Contains(err.Error(), "lacks a number"), true)
	}
}

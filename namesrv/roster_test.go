package namesrv

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const rosterFile = "/home/namesrv/kvConfig.json.groups"

func withProbes(cfg *conf.Namesrv) { cfg.MetricsExporterType, cfg.MetricsPromExporterPort = "PROM", 0 }

// filesWithRoster returns the files that an earlier run has left.
func filesWithRoster(t *testing.T, text string) *vfs.Mem {
	files := vfs.NewMem(clock.Real{})
	check.NoError(t, files.MkdirAll("/home/namesrv"))
	check.NoError(t, files.WriteFileAtomic(rosterFile, []byte(text)))
	return files
}

func awaitRoster(t *testing.T, files vfs.FS, want string) {
	t.Helper()
	check.Eventually(t, "the file holds "+want, func() bool {
		text, _ := files.ReadFile(rosterFile)
		return string(text) == want
	})
}

func TestRestartedServerIsReadyWhenItsGroupsAreBack(t *testing.T) {
	opts := Options{FS: vfs.NewMem(clock.Real{}), Clock: clock.NewManual(time.Unix(1_700_000_000, 0))}
	first := remoting.NewClient(nil, nil) // Its connection outlasts the first run.
	defer first.Close()
	t.Run("first run", func(t *testing.T) {
		f := startOn(t, opts, withProbes)
		check.NoError(t, f.ready())
		for _, name := range []string{"a", "b"} {
			f.register(first, name, 0, name+":1")
		}
		awaitRoster(t, opts.FS, `["a","b"]`)
	})
	f := startOn(t, opts, withProbes)
	a := f.newClient()
	f.register(a, "a", 0, "a:1")
	f.register(f.client, "c", 0, "c:1")
	awaitRoster(t, opts.FS, `["a","b","c"]`) // A second restart would wait for b too.
	if err := f.ready(); err == nil || !strings.Contains(err.Error(), `["b"]`) {
		t.Fatalf("without the group b: %v", err)
	}
	a.Close()
	awaitRoster(t, opts.FS, `["b","c"]`)
	f.register(f.client, "b", 0, "b:1")
	check.NoError(t, f.ready())
}

func TestGroupIsNotBackWhileProducersCannotUseIt(t *testing.T) {
	f := startOn(t, Options{FS: filesWithRoster(t, `["a"]`)}, withProbes)
	f.register(f.client, "a", 1, "a:2")
	check.Equal(t, "ready with only a slave", f.ready() == nil, false)
	f.register(f.client, "masterless", 1, "masterless:2")
	f.register(f.client, "a", 0, "a:1")
	check.NoError(t, f.ready())
	f.register(f.client, "b", 0, "b:1")
	awaitRoster(t, f.files, `["a","b"]`)
}

func (f *fixture) wantMarks(when string, want bool) {
	f.t.Helper()
	for what, reply := range map[string]*remoting.Reply{
		"the cluster info":  f.ok(code.GetBrokerClusterInfo, nil, nil),
		"the topics":        f.ok(code.GetAllTopicListFromNameserver, nil, nil),
		"the system topics": f.ok(code.GetSystemTopicListFromNS, nil, nil),
		"a route":           f.ok(code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: "T1"}, nil),
		"a missing route":   f.call(code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: "None"}, nil),
	} {
		_, isMarked := reply.Ext(routeext.IncompleteField)
		check.Equal(f.t, what+" is marked "+when, isMarked, want)
	}
}

func TestAnswersAreMarkedUntilTheMastersAreBack(t *testing.T) {
	f := startOn(t, Options{FS: filesWithRoster(t, `["a","b"]`)}, withProbes)
	f.register(f.client, "a", 0, "a:1")
	f.wantMarks("without b", true)
	follower := rocketmq.WithFields(registerHeader("b", 2, "b:2"), routeext.ReplicaID, "2")
	f.ok(code.RegisterBroker, follower, registerBody("T1", "T2"))
	check.NoError(t, f.ready())
	f.wantMarks("with only a follower of b", true)
	f.register(f.client, "b", 0, "b:1")
	f.wantMarks("with both masters", false)
}

func TestGroupThatStaysAwayIsForgotten(t *testing.T) {
	clk := clock.NewManual(time.Unix(1_700_000_000, 0))
	f := startOn(t, Options{FS: filesWithRoster(t, `["gone"]`), Clock: clk}, withProbes)
	clk.Advance(rosterWait - time.Second)
	check.Equal(t, "ready before the limit", f.ready() == nil, false)
	clk.Advance(time.Second)
	check.NoError(t, f.ready())
	f.register(f.client, "a", 0, "a:1")
	f.wantMarks("after the limit", false)
	awaitRoster(t, f.files, `["a"]`)
}

func TestDamagedRosterIsReplaced(t *testing.T) {
	f := startOn(t, Options{FS: filesWithRoster(t, `["gone",1]`)}, withProbes)
	check.NoError(t, f.ready())
	f.register(f.client, "a", 0, "a:1")
	awaitRoster(t, f.files, `["a"]`)
}

func TestShutdownKeepsTheRoster(t *testing.T) {
	files := filesWithRoster(t, `["a"]`)
	r := openRoster(testConf(withProbes), Options{FS: files, Clock: clock.Real{}, Log: zap.NewNop()})
	r.observe(map[string]*Broker{"a": {routeAddrs: map[int64]string{masterID: "a:1"}}})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 30 { // The end and the change are noticed in either order.
		r.observe(nil)
		check.NoError(t, r.run(ctx))
	}
	check.Equal(t, "the file", string(check.Must(files.ReadFile(rosterFile))), `["a"]`)
}

func TestServerWithoutProbesStoresNoRoster(t *testing.T) {
	opts := Options{FS: vfs.NewMem(clock.Real{}), Clock: clock.Real{}, Log: zap.NewNop()}
	r := openRoster(testConf(nil), opts)
	r.observe(map[string]*Broker{"a": {routeAddrs: map[int64]string{masterID: "a:1"}}})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	check.NoError(t, r.run(ctx))
	if _, err := opts.FS.Stat(rosterFile); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file: %v", err)
	}
}

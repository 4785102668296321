package namesrv

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/version"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func (f *fixture) health() (h routeext.Health) {
	text, _ := f.ok(code.GetBrokerClusterInfo, rocketmq.WithFields(nil, routeext.HealthField, "true"), nil).
		Ext(routeext.HealthField)
	check.NoError(f.t, json.Unmarshal([]byte(text), &h))
	return h
}

func TestHealthNamesTheBrokersThatHaveLeft(t *testing.T) {
	clk := clock.NewManual(time.Unix(1_700_000_000, 0))
	f := startOn(t, Options{Clock: clk, FS: filesWithRoster(t, `["awaited"]`)}, withProbes)
	if h := f.health(); h.Version != version.Castor || !strings.Contains(h.NotReady, "awaited") {
		t.Errorf("health %+v", h)
	}
	lost := f.newClient()
	for _, name := range []string{"back", "moved", "retired", "gone", "gone" + routeext.StandbySuffix} {
		f.register(lost, name, 0, name+":1")
	}
	lost.Close()
	check.Eventually(t, "four have left", func() bool { return len(f.health().Departed) == 4 })
	f.register(f.client, "back", 0, "back:1")
	f.register(f.client, "moved", 0, "elsewhere:1")
	f.ok(code.PutKVConfig,
		&header.PutKVConfigRequest{Namespace: routeext.RetiredNamespace, Key: "retired", Value: "C"}, nil)
	check.Equal(t, "departed", fmt.Sprint(f.health().Departed), "[{C gone 0 gone:1}]")
	check.Equal(t, "after a day", len(f.roster.departed.recent(nil, clk.Now().Add(departureMemory+time.Second))), 0)
}

func TestHealthTellsOfAFullDisk(t *testing.T) {
	clk := clock.NewManual(time.Unix(1_700_000_000, 0))
	f := startOn(t, Options{Clock: clk, FS: filesWithRoster(t, `[]`)}, withProbes)
	for _, tt := range []struct {
		free   int64
		folder string
	}{{0, "/home/namesrv"}, {1 << 30, ""}} {
		f.files.SetFree(tt.free)
		check.Eventually(t, fmt.Sprint(tt.free, " free bytes are noticed"), func() bool {
			clk.Advance(diskInterval)
			return f.health().FullFolder == tt.folder
		})
	}
}

func TestDeparturesAreBounded(t *testing.T) {
	var d departedBrokers
	for i := range 2 * maxDepartures {
		d.observe(Event{Reason: ReasonClosed, Name: fmt.Sprint(i), Addr: fmt.Sprint(i)}, time.Time{})
	}
	list := d.recent(nil, time.Time{})
	check.Equal(t, "kept", fmt.Sprint(len(list), " from ", list[0].Name), "256 from 256")
}

func TestDeparturesOutlastARestartUntilTheyAreDeleted(t *testing.T) {
	clk := clock.NewManual(time.Unix(1_700_000_000, 0))
	opts := Options{FS: vfs.NewMem(clock.Real{}), Clock: clk}
	lasting := remoting.NewClient(nil, nil) // Its broker ends while the name server is down.
	defer lasting.Close()
	t.Run("first run", func(t *testing.T) {
		f := startOn(t, opts, withProbes)
		lost := f.newClient()
		f.register(lasting, "unseen", 0, "unseen:1")
		f.register(lost, "gone", 0, "gone:1")
		lost.Close()
		check.Eventually(t, "the departure is stored", func() bool {
			text, _ := opts.FS.ReadFile("/home/namesrv/kvConfig.json.departed")
			return strings.Contains(string(text), "gone:1")
		})
		awaitRoster(t, opts.FS, `["unseen"]`)
	})
	f := startOn(t, opts, withProbes)
	check.Equal(t, "after the restart", fmt.Sprint(f.health().Departed), "[{C gone 0 gone:1}]")
	clk.Advance(rosterWait)
	check.Equal(t, "after the wait", fmt.Sprint(f.health().Departed), "[{C gone 0 gone:1} { unseen 0 }]")
	// mqadmin warns unless it finds the key first.
	f.ok(code.GetKVConfig, &header.GetKVConfigRequest{Namespace: routeext.DepartedNamespace, Key: "gone"}, nil)
	f.ok(code.DeleteKVConfig, &header.DeleteKVConfigRequest{Namespace: routeext.DepartedNamespace, Key: "gone"}, nil)
	check.Equal(t, "after the deletion", fmt.Sprint(f.health().Departed), "[{ unseen 0 }]")
}

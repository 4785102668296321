package status

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// upgraded is a cluster whose upgrade is not finished.
type upgraded struct {
	*watched
	raised string // The servers that were asked to raise the level.
	stuck  string // A broker that does not record it.
}

func (u *upgraded) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if rc == code.FinishUpgrade && !strings.Contains(string(data), "true") {
		u.raised += addr
		for broker, info := range u.info {
			if broker != u.stuck {
				delete(info, adminext.UnfinishedKey)
			}
		}
	}
	return u.watched.Call(ctx, addr, rc, h, data)
}

func TestFinishUpgrade(t *testing.T) {
	for _, c := range []struct {
		change       func(*upgraded)
		raised, want string
	}{
		{func(*upgraded) {}, "c1", "[g] <nil>"},
		{func(u *upgraded) { u.config = "" }, "b1", "[g] <nil>"},
		{func(u *upgraded) { u.down = []string{"b3"} }, "c1", "[g] <nil>"},
		{func(u *upgraded) { u.config, u.down = "", []string{"b3"} }, "", "at b3 cannot be asked"},
		{func(u *upgraded) { delete(u.info["b2"], adminext.MaxLevelKey) }, "", "at b2 does not support"},
		{func(u *upgraded) { u.refusals[code.FinishUpgrade] = code.RequestCodeNotSupported }, "", "at c1 does not"},
		{func(u *upgraded) { u.refusals[code.FinishUpgrade] = code.NoPermission }, "", "nothing was changed"},
		{func(u *upgraded) { u.down = []string{"c1"} }, "", "at c2 has no leader"},
		{func(u *upgraded) { u.down = []string{"ns"} }, "", "no name server responds"},
		{func(u *upgraded) { u.config, u.down = "", []string{"b1"} }, "",
			"[] the upgrade is not finished everywhere: g was not reached"},
		{func(u *upgraded) { u.stuck = "b2" }, "c1", "[] the upgrade is not finished everywhere: g was not reached"},
		{func(u *upgraded) { u.health.Departed = []routeext.Departure{{Name: "h"}} }, "c1",
			"[g] the upgrade is not finished everywhere: h was not reached"},
	} {
		synctest.Test(t, func(t *testing.T) {
			u := &upgraded{watched: newWatched()}
			u.refusals = map[code.Request]code.Response{}
			for _, info := range u.info {
				info[adminext.MaxLevelKey], info[adminext.UnfinishedKey] = fmt.Sprint(format.Current), "true"
			}
			check.Equal(t, "all is well", u.status(t).AllWell(), false)
			c.change(u)
			client := newClient(u, "ns")
			got := fmt.Sprint(FinishUpgrade(t.Context(), client, Options{}))
			if !strings.Contains(got, c.want) || u.raised != c.raised {
				t.Errorf("got %q after asking %q, want %q after asking %q", got, u.raised, c.want, c.raised)
			}
		})
	}
}

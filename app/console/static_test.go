package console

import (
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/static"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

func TestStaticTopic(t *testing.T) {
	servers := testcluster.Start(t, testcluster.Options{})
	cfg := adminclient.Config{NameServers: []string{servers.Names}, Transport: servers.Transport}
	client, v := adminclient.New(cfg), visit(t, Config{Admin: cfg})
	for _, name := range []string{"a", "b"} {
		servers.AddBroker(testcluster.Keys{"brokerName": name})
		servers.AwaitRoute(name)
	}
	groups := []string{"a"}
	plan := func(l *static.Layout, _ int64) ([]static.Queue, error) {
		return l.Grow(1, groups)
	}
	check.Must(static.Apply(t.Context(), client, static.Change{Topic: "S", Groups: groups, Plan: plan}))
	v.expect("POST /topic/send?topic=S", "body=before-the-move", "before-the-move")
	check.Must(static.Remap(t.Context(), client, "S", []string{"b"}))
	v.expect("POST /topic/send?topic=S", "body=after-the-move", "after-the-move")
	v.expect("GET /messages?topic=S", "", "before-the-move")
	v.expect("GET /messages?topic=S", "", "after-the-move")
	v.expect("POST /topic/edit", "topic=S&broker=a&read=8&write=8&perm=6&confirmed=yes", "is a static topic")
}

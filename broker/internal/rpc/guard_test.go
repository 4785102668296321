package rpc

import (
	"net/netip"
	"slices"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func newGuard() *Guard {
	o := auth.Options{Config: conf.Auth{AuthorizationEnabled: true}, Clock: clock.Real{}, Log: zap.NewNop()}
	return &Guard{Adapter: new(Adapter), Access: &access.Service{Checker: check.Must(auth.NewChecker(o))}}
}

// newRequest returns a request from the address 0.0.0.0 that cannot be answered.
func newRequest(t *testing.T, h header.Appender, data []byte) *remoting.Request {
	r := &remoting.Request{Conn: new(remoting.Conn)}
	check.NoError(t, r.Parse(remoting.AppendCommand(nil, new(remoting.Command), h, data)[4:]))
	return r
}

func TestForwardedRequestNeverHasTheAddressOfItsForwarder(t *testing.T) {
	for _, c := range []struct {
		mark    string
		replica bool
		want    string
	}{
		{"", false, "0.0.0.0"}, {"192.0.2.7:1", true, "192.0.2.7"},
		{"192.0.2.7:1", false, "invalid IP"}, {"malformed", true, "invalid IP"},
	} {
		g := newGuard()
		g.IsReplica = func(netip.Addr) bool { return c.replica }
		caller := check.Must(g.Authenticate(newRequest(t, extFields{rocketmq.HopField: c.mark}, nil)))
		check.Equal(t, "source with the mark "+c.mark, caller.Source.String(), c.want)
	}
}

func TestBindingAGroupNeedsPermissionForTheParentTopic(t *testing.T) {
	bound := body.SubscriptionGroupConfig{Attributes: map[string]string{"+lite.bind.topic": "parent"}}
	list := body.SubscriptionGroupList{GroupConfigList: []body.SubscriptionGroupConfig{{}, bound}}
	g, caller := newGuard(), auth.Caller{User: &auth.User{Name: "u"}, Verified: true}
	for p, data := range map[*permission][]byte{
		&groupCreation: fastjson.Marshal(&bound), &groupsCreation: fastjson.Marshal(&list),
	} {
		brokertest.Refused(t, g.checkParents(newRequest(t, nil, data), &caller, p), code.NoPermission, "Topic:parent")
	}
}

func TestEveryRouteIsDecidedByTheTableOrByARole(t *testing.T) {
	var h Handlers
	for _, r := range slices.Concat(h.clientRoutes(), h.adminRoutes()) {
		needs := auth.NeedsOf(r.code)
		inTable := needs.Actions != 0 || needs.AnyUser || needs.Reply
		hasOwnCheck := r.permission.role != nil || r.code == code.ExchangeDefinitions
		check.Equal(t, r.code.String()+" is in the table", inTable, !hasOwnCheck)
	}
}

package upstream_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// identity authenticates a user as the proxy does for a gRPC call.
func identity(w *fake.World, user string) *auth.Caller {
	const date = "20260101T000000Z"
	w.Pass(time.Second) // The proxy reads the users.
	signature := auth.ParseGRPCSignature(fake.Login(user).SignGRPC(date), date)
	return new(check.Must(w.Guard.AuthenticateGRPC("m", signature, netip.MustParseAddr(fake.ClientHost))))
}

func TestARequestIsJudgedByTheFieldsThatLeave(t *testing.T) {
	fake.Run(t, fake.Guarded(nil), func(w *fake.World) {
		w.SetUsers("inner", "local Sub Topic:t@"+fake.ClientHost+" Group:g") // The proxy signs for it.
		w.A.On(code.GetBrokerConfig, fake.Answer(nil, "authenticationEnabled=true\nauthorizationEnabled=true"))
		w.Cluster.ReadLimits(w.Context())
		caller := &upstream.Caller{Identity: identity(w, "local"), Signs: true}
		pull := func(h fake.Fields) upstream.Request {
			return upstream.Request{Caller: caller, Code: code.PullMessage, Header: h}
		}
		check.Must(w.Cluster.Shared.Do(w.Context(), "a", pull(fake.Fields{"topic": "t", "consumerGroup": "g"})))
		w.A.One(code.PullMessage, "AccessKey=inner", "castorHopUser=local")

		foreign := pull(fake.Fields{"topic": "other", "consumerGroup": "g"})
		w.Takes(0, func() {
			_, err := w.Cluster.Shared.Do(w.Context(), "a", foreign)
			check.Equal(w, fmt.Sprint(err), upstream.HasCode(err, code.NoPermission), true)
			w.Cluster.Shared.TryGo("a", foreign, func(_ *remoting.Reply, refusal error) { err = refusal })
			check.Equal(w, fmt.Sprint(err), upstream.HasCode(err, code.NoPermission), true)

			long := pull(fake.Fields{"topic": "t", "consumerGroup": "g", strings.Repeat("k", 1<<16+1): ""})
			_, err = w.Cluster.Shared.Do(w.Context(), "a", long)
			check.Equal(w, fmt.Sprint(err), errors.Is(err, remoting.ErrTooLarge), true)

			_, err = w.Cluster.Shared.Do(w.Context(), "a", upstream.Request{Caller: caller, Code: code.AuthListUser})
			check.Equal(w, fmt.Sprint(err), upstream.HasCode(err, code.NoPermission), true)
		})
		w.Pass(0)
		w.A.Count(code.PullMessage, 0)
		check.Equal(w, "the broker is healthy", w.Cluster.Healthy("a"), true)
	})
}

func TestAStoredMessageIsReadUnlessTheBrokerChecksIt(t *testing.T) {
	const checks = "authenticationEnabled=true\nauthorizationEnabled=true\n"
	for name, c := range map[string]struct {
		settings, user string
		view           fake.Handler
		reaches        bool
	}{
		"a broker that checks":          {checks, "plain", nil, true},
		"a broker that checks nothing":  {"", "plain", nil, false},
		"a broker that only logs":       {checks + "authLogOnly=true", "plain", nil, false},
		"a broker with a white list":    {checks + "authorizationWhitelist=37", "plain", nil, false},
		"a broker with ACL files":       {checks + "aclEnable=true", "plain", nil, false},
		"the proxy's signature":         {checks, "local", nil, false},
		"a proxy without the right":     {"", "plain", fake.Refuse(code.NoPermission), true},
		"that proxy with its signature": {"", "local", fake.Refuse(code.NoPermission), false},
	} {
		fake.Run(t, fake.Guarded(nil), func(w *fake.World) {
			w.SetUsers("inner", "plain Pub Topic:t", "local Pub Topic:t@"+fake.ClientHost)
			w.A.On(code.GetBrokerConfig, fake.Answer(nil, c.settings))
			w.A.On(code.ViewMessageByID, fake.Answer(nil, fake.Record(message.Draft{Topic: "other"}, 1)))
			if c.view != nil {
				w.A.On(code.ViewMessageByID, c.view)
			}
			w.Cluster.ReadLimits(w.Context())
			_, err := w.Cluster.Shared.Do(w.Context(), "a", upstream.Request{
				Caller: &upstream.Caller{Identity: identity(w, c.user)},
				Code:   code.EndTransaction, Header: fake.Fields{"topic": "t", "commitLogOffset": "100"},
			})
			check.Equal(w, fmt.Sprint(name, ": ", err), upstream.HasCode(err, code.NoPermission), !c.reaches)
			check.Equal(w, name+": sent", len(w.A.Take(code.EndTransaction)) == 1, c.reaches)
		})
	}
}

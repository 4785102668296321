package ha

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/identity/record"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// clusterID is the only id of a cluster.
type clusterID string

func (c clusterID) Identity() string           { return string(c) }
func (c clusterID) HasIdentity(id string) bool { return id == string(c) }

func TestOnlyAnIntactRecordTellsTheOrigin(t *testing.T) {
	const segment = brokertest.SegmentSize
	b := brokertest.New(t, nil)
	b.Start()
	b.Cool()
	l := &roles{cfg: Config{Store: b.Store, Cluster: clusterID("a")}}
	intact := l.origin(identity.Origin{Offset: segment + 1, Identity: "a"})
	brokertest.Prints(t, "true true true", intact.Offset == segment, intact.Sum != 0, intact.Shares)
	check.Equal(t, "with another record", identity.CompareOrigins(l.origin(identity.Origin{}), intact),
		identity.OtherOrigin)
	check.Equal(t, "beyond the end", l.origin(identity.Origin{Offset: 9 * segment}).Sum, 0)
	b.Damage(segment, "xxxx")
	check.Equal(t, "the sum of a damaged record", l.origin(intact).Sum, 0)
	check.Equal(t, "with its intact copy", identity.CompareOrigins(l.origin(intact), intact), identity.SameOrigin)
}

// withPeer returns the roles of a broker with a log, and the address of a server that is both its
// name server and its other replica. edit turns the broker's own origin into that replica's answer.
func withPeer(t *testing.T, edit func(*identity.Origin)) (l *roles, addr string) {
	b := brokertest.New(t, nil)
	b.Start()
	client := remoting.NewClient(nil, nil)
	t.Cleanup(func() { client.Close() })
	l = &roles{cfg: Config{Conf: b.Config, Store: b.Store, Client: client, Log: b.Log, Cluster: clusterID("")}}
	l.cfg.Met = func(identity.Conflict) {}
	l.cfg.Marks = new(record.Marks)
	answer := l.origin(identity.Origin{})
	edit(&answer)
	routes := []remoting.Route{
		{Code: code.ExchangeBrokerHAInfo, Serve: func(r *remoting.Request) error {
			return r.OK(nil, check.Must(json.Marshal(answer)))
		}},
		{Code: code.GetBrokerMemberGroup, Serve: func(r *remoting.Request) error {
			return r.OK(nil, fmt.Appendf(nil, `{"brokerMemberGroup":{"brokerAddrs":{1:%q}}}`, b.Config().NamesrvAddr))
		}},
	}
	cfg := remoting.ServerConfig{Addr: "127.0.0.1:0"}
	server := check.Must(remoting.NewServer(cfg, remoting.NewRouter(b.Log, routes), b.Log))
	b.Configure(func(c *conf.Broker) { c.NamesrvAddr = server.Addr().String() })
	running := lifecycle.New(t.Context())
	running.Go("peer", server.Run)
	t.Cleanup(func() { _ = running.Stop() })
	return l, server.Addr().String()
}

func TestWhichStoreIsForeign(t *testing.T) {
	for _, c := range []struct {
		difference                            uint32
		slaveHasFollowed, isMasters, isSlaves bool
	}{{0, false, false, false}, {0, true, false, false}, {2, false, false, true}, {2, true, true, false}} {
		l, addr := withPeer(t, func(o *identity.Origin) {
			o.Sum ^= c.difference
			o.Witness = c.slaveHasFollowed
		})
		master := &Master{Standalone: Standalone{l}}
		master.checkOrigin(t.Context())
		_, registers := master.BrokerID()
		check.Equal(t, fmt.Sprint(c, ": the master registers"), registers, !c.isMasters)

		slave := &Slave{Standalone: Standalone{l}}
		slave.followed.Store(c.slaveHasFollowed)
		slave.checkOrigin(t.Context(), addr)
		check.Equal(t, fmt.Sprint(c, ": the slave is foreign"), slave.checkStore() != nil, c.isSlaves)
	}
}

package proxy_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/internal/version"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestABrokerListsTheProxy(t *testing.T) {
	t.Parallel()
	c, tool, broker := start(t, shared, nil), testcluster.NewClient(t, nil), shared.Brokers[0].Addr
	check.Eventually(t, "the announcement", func() bool {
		list := testcluster.Body[[]adminext.Proxy](t, tool.OK(broker, code.ListProxies, nil, nil))
		return slices.ContainsFunc(list, func(p adminext.Proxy) bool {
			return p.Port == c.server.Addr().Port && p.IP == "127.0.0.1" && p.Version == version.Castor
		})
	})
	_, err := tool.Call(broker, code.AnnounceProxy, nil, []byte(`{"host":"`+strings.Repeat("x", 2000)+`"}`))
	c.contains(err.Error(), "may have at most 1024 bytes")
}

// A replica that has missed the stop would report the proxy as down once the others have restarted.
func TestEveryReplicaLearnsOfTheProxyAndItsStop(t *testing.T) {
	t.Parallel()
	servers := testcluster.Start(t, testcluster.Options{Controllers: 1, Brokers: 2, Keys: brokerKeys})
	tool := testcluster.NewClient(t, nil)
	heard := func(stopped bool) (n int) {
		for _, b := range servers.Brokers {
			answer := testcluster.Body[adminext.Conditions](t, tool.OK(b.Addr, code.GetAlertConditions, nil, nil))
			if p := answer.Processes; len(p) == 1 && p[0].Kind == "proxy" && p[0].Stopped == stopped {
				n++
			}
		}
		return n
	}
	t.Run("running", func(t *testing.T) {
		start(t, servers.Cluster, nil)
		check.Eventually(t, "the announcements", func() bool { return heard(false) == 2 })
	})
	check.Equal(t, "replicas that know of the stop", heard(true), 2)
}

// The test takes the steps of Java's examineConsumerConnectionInfo, which RocketMQ Studio calls.
func TestStudioFindsTheProxy(t *testing.T) {
	t.Parallel()
	c := start(t, shared, nil)
	tool := testcluster.NewClient(t, nil)
	const group = "CID_DefaultHeartBeatSyncerTopic"
	reply := tool.OK(shared.Names, code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: "%RETRY%" + group}, nil)
	broker := testcluster.Body[body.TopicRouteData](t, reply).BrokerDatas[0].BrokerAddrs[0]
	check.Eventually(t, "the proxy is a member", func() bool {
		h := &header.GetConsumerConnectionListRequest{ConsumerGroup: group}
		reply, err := tool.Call(broker, code.GetConsumerConnectionList, h, nil)
		return err == nil && strings.Contains(string(reply.Body), fmt.Sprintf(`"127.0.0.1:%d"`, c.server.Addr().Port))
	})
}

func TestAProxyFindsItsNameServerAtAnAddressServer(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.HandleFunc("/rocketmq/shop", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintln(w, shared.Names)
	})
	web := httptest.NewServer(mux)
	t.Cleanup(web.Close)
	c := start(t, shared, keys{
		"namesrvAddr": "", "namesrvDomain": web.Listener.Addr().String(), "namesrvDomainSubgroup": "shop",
	})
	check.Eventually(t, "a route", func() bool {
		_, err := c.remote(code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: "SELF_TEST_TOPIC"}, nil)
		return err == nil
	})
}

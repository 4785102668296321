package main

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

func TestToolsAndNamedListeners(t *testing.T) {
	outside := check.Must(freeport.Addrs(1))[0]
	c := testcluster.Start(t, testcluster.Options{
		Brokers: 1, NamesKeys: testcluster.Keys{"namedListeners": "out=" + outside},
	})
	broker := c.Brokers[0].Addr
	tool := adminclient.New(adminclient.Config{Transport: c.Transport, NameServers: []string{outside}})
	awaitProblems := func(want int) {
		check.Within(t, check.Timeout/2, "the name server has the broker's names", func() bool { // Before a renewal.
			info, report, err := tool.Listeners(t.Context())
			return err == nil && len(info.BrokerAddrTable) == 1 && len(report.Problems) == want
		})
	}
	awaitProblems(1)
	if castor(t, "doctor -b "+broker) == nil {
		t.Error("doctor accepts a broker without the name")
	}
	c.OK(broker, code.UpdateBrokerConfig, nil, []byte("namedAddresses=out="+broker))
	awaitProblems(0)
	check.NoError(t, castor(t, "doctor -b "+broker))

	err := program().Resolve([]string{"group", "add"}).Run(t.Context(), []string{"b", "-n", outside})
	if err == nil || !strings.Contains(err.Error(), "named listener") {
		t.Errorf("castor group from outside: %v", err)
	}
}

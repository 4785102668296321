package applycmd

import (
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

func TestTopicsOfANeighborAreLeftAlone(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		f.apply("topics: {Moved: {queues: 1}}", "", applied)
		f.AddBroker(testcluster.Keys{"brokerName": "c", "brokerClusterName": "Old"})
		f.AwaitRoute("c")
		f.apply("topics: {Moved: {queues: 1}, Stayed: {queues: 1}}", "-cluster Old", applied)
		f.AwaitRoute("Stayed")
		check.NoError(t, f.client.PutKV(t.Context(), adminclient.OrderNamespace, "Moved", "c:1"))
		f.env[cli.ClusterVariable] = "DefaultCluster"
		for _, topics := range []string{
			"", "Moved: {queues: 1}, Stayed: {queues: 1}", "Moved: {queues: 1}, Stayed: {staticQueues: 2}",
			`Moved: {queues: 1, orderList: "a:1;b:1"}`,
		} {
			f.apply("topics: {"+topics+"}", "-prune -dry-run", "has queues in the cluster Old")
		}
		f.apply("topics: {}", "-prune -cluster DefaultCluster", applied)
	})
}

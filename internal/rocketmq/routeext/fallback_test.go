package routeext_test

import (
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func TestOnlyAListWithoutAnyQueueIsNoQueues(t *testing.T) {
	for list, want := range map[string]bool{routeext.NoQueues("a"): true, "": false, "a:10": false, "a:4;b:0": false} {
		check.Equal(t, list, routeext.IsNoQueues(list), want)
	}
}

func TestWithholdQueuesNamesAGroupOfTheRoute(t *testing.T) {
	var route body.TopicRouteData // The filter for a zone can leave no group.
	routeext.WithholdQueues(&route)
	check.Equal(t, "without a group", route.OrderTopicConf, "")
	route.BrokerDatas = []body.BrokerData{{BrokerName: "a"}, {BrokerName: "b"}}
	routeext.WithholdQueues(&route)
	check.Equal(t, "with groups", route.OrderTopicConf, "a:0")
}

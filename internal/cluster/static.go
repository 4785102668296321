package cluster

import (
	"strings"

	"github.com/castor-mq/castor/remoting/body"
)

// StaticBrokerPrefix starts the broker name under which clients list the queues of a static topic.
const StaticBrokerPrefix = "__syslo__"

// StaticBrokerName returns that name for a scope. Java: TopicQueueMappingUtils.getMockBrokerName.
func StaticBrokerName(scope string) string {
	if scope == "__global__" {
		scope = strings.TrimPrefix(scope, "__")
	}
	return StaticBrokerPrefix + scope
}

// StaticQueues returns the number of logical queues in a route and their broker name. The number is 0
// unless the topic is static.
func StaticQueues(route *body.TopicRouteData) (n int32, brokerName string) {
	if route == nil {
		return 0, ""
	}
	for _, info := range route.TopicQueueMappingByBroker {
		if info.TotalQueues > n {
			n = info.TotalQueues
			brokerName = StaticBrokerName(info.Scope)
		}
	}
	return n, brokerName
}

// StaticOwner returns the group that claims a logical queue with the highest epoch, or "".
func StaticOwner(route *body.TopicRouteData, id int32) (owner string) {
	var epoch int64
	for name, info := range route.TopicQueueMappingByBroker {
		_, claims := info.CurrIDMap[id]
		winsTie := info.Epoch == epoch && name < owner
		isBest := owner == "" || info.Epoch > epoch || winsTie
		if claims && isBest {
			owner = name
			epoch = info.Epoch
		}
	}
	return owner
}

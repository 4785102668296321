package namesrv

import "github.com/castor-mq/castor/remoting/code"

// isPublic reports whether clients may send a request. Every other request, including any that is
// added to the route table later, is reserved for members of the cluster.
func isPublic(c code.Request) bool {
	switch c {
	case code.GetRouteInfoByTopic, code.GetBrokerClusterInfo, code.GetBrokerMemberGroup,
		code.GetKVConfig, code.GetKVListByNamespace,
		code.GetAllTopicListFromNameserver, code.GetTopicsByCluster, code.GetSystemTopicListFromNS,
		code.GetUnitTopicList, code.GetHasUnitSubTopicList, code.GetHasUnitSubUnunitTopicList:
		return true
	}
	return false
}

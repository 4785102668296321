package controller

import "github.com/castor-mq/castor/remoting/code"

// isPublic reports whether monitoring tools may send a request. Every other request, including any
// that is added to the route table later, is reserved for members of the cluster.
func isPublic(c code.Request) bool {
	switch c {
	case code.ControllerGetMetadataInfo, code.ControllerGetReplicaInfo, code.ControllerGetSyncStateData,
		code.GetRecentElections:
		return true
	}
	return false
}

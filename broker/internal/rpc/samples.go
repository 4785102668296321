package rpc

import (
	"github.com/castor-mq/castor/broker/internal/observe/samples"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
)

// SampleHandlers serves the last hour of this replica.
type SampleHandlers struct {
	Samples *samples.Service
	Guard   *Guard
}

// Get serves GET_SAMPLES. The samples of a consumer group need the same rights as its present figures. Those of the
// broker sum up all groups, and so need the right to see all.
func (x *SampleHandlers) Get(r *remoting.Request, query *adminext.SampleQuery) error {
	view, err := x.Guard.viewOf(r)
	if err != nil {
		return err
	}
	access := x.Guard.Access
	if query.Group == "" {
		cluster := auth.Cluster(x.Guard.Config().BrokerClusterName)
		if err := access.Authorize(&view.caller, cluster, auth.Get); err != nil {
			return err
		}
		return replyJSON(r, new(x.Samples.OfBroker()))
	}
	if !view.inspects(query.Group) {
		if err := access.Authorize(&view.caller, auth.Group(query.Group), auth.Sub|auth.Get); err != nil {
			return err
		}
	}
	return replyJSON(r, new(x.Samples.OfGroup(query.Group)))
}

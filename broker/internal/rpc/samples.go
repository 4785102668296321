package rpc

import (
	"github.com/castor-mq/castor/broker/internal/observe/samples"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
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
	switch {
	case query.Group == "" && view.seesAll:
		return replyJSON(r, new(x.Samples.OfBroker()))
	case query.Group == "":
		return code.New(code.NoPermission, "the samples of a broker need the right Get on the cluster")
	case view.seesFigures(query.Group):
		return replyJSON(r, new(x.Samples.OfGroup(query.Group)))
	}
	return code.New(code.NoPermission, "the samples of a consumer group need the right Get or Sub on it")
}

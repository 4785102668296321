package rpc

import (
	"github.com/castor-mq/castor/broker/internal/consume/assignment"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
)

// AssignmentHandlers serves server-side load balancing.
type AssignmentHandlers struct {
	*Adapter
	Assigner *assignment.Service
}

// Query serves QUERY_ASSIGNMENT. It needs a lane.
func (x *AssignmentHandlers) Query(r *remoting.Request, req *body.QueryAssignmentRequestBody) error {
	call := x.ConsumerCall(r)
	assignments, err := x.Assigner.Assign(call.Consumer(), req)
	if err != nil {
		return err
	}
	return replyJSON(r, &body.QueryAssignmentResponseBody{MessageQueueAssignments: assignments})
}

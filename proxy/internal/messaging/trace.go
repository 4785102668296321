package messaging

import (
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/tracing"
)

// traceDelivery records a message of a receive or a pull.
func (s *Service) traceDelivery(c *call, m *mqv2.Message) {
	if req, ok := c.request.(interface{ GetGroup() *mqv2.Resource }); ok {
		s.Traces.Delivered(c.caller, req.GetGroup().GetName(), m)
	}
}

// traceOutcome records the end of a delivery if the broker has accepted it, and returns err.
func (s *Service) traceOutcome(c *call, l lease, id string, o tracing.Outcome, err error) error {
	if err == nil {
		s.Traces.Finished(c.caller, l.group, l.topic, l.handle, id, o)
	}
	return err
}

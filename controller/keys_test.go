package controller

import (
	"errors"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestKeysLimitWaitingRequests(t *testing.T) {
	f := alone(t, nil, func(c *conf.Controller) { c.ControllerRequestThreadPoolQueueCapacity = 2 })
	results := make(chan error, 3)
	check.Eventually(t, "the node takes the reads", func() bool {
		return f.node.post(func() {
			for range cap(results) {
				f.node.queueRead(waiter{done: func(_ Result, err error) { results <- err }})
			}
		})
	})
	if err := <-results; !errors.Is(err, errBusy) {
		t.Errorf("the third of three reads got %v", err)
	}
}

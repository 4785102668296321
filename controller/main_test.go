package controller

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestMain(m *testing.M) {
	check.Overlap(8)
	// they serve the process
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/cloudwego/netpoll.(*defaultPoll).Wait"))
}

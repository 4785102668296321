package ha

import (
	"context"
	"fmt"
	"testing"

	"github.com/castor-mq/castor/remoting/code"
)

func TestTailSearchWaitsOnlyForSlavesThatMayStillAnswer(t *testing.T) {
	oldRelease := fmt.Errorf("slave: %w", code.New(code.RequestCodeNotSupported, "not supported"))
	for name, c := range map[string]struct {
		search        tailSearch
		done, doubted bool
	}{
		"no slaves":            {tailSearch{}, true, false},
		"all answered":         {tailSearch{1, map[int64]error{1: nil}}, true, false},
		"one is not listed":    {tailSearch{2, map[int64]error{1: nil}}, false, true},
		"a listed one is mute": {tailSearch{1, map[int64]error{1: nil, 2: context.DeadlineExceeded}}, false, true},
		"an earlier release":   {tailSearch{1, map[int64]error{1: oldRelease}}, true, true},
	} {
		if done, failure := c.search.done(), c.search.failure(); done != c.done || (failure != nil) != c.doubted {
			t.Errorf("%s: done is %t, and the failure %v", name, done, failure)
		}
	}
}

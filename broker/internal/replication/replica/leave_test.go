package replica

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"go.uber.org/zap"
)

func TestStoppingReplicaRetriesNewMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := 0
		n := &Node{log: zap.NewNop(), leaving: make(chan struct{}), left: make(chan struct{})}
		n.cfg.HAAddr = func(context.Context, string) (string, error) {
			attempts++
			return "", errors.New("not the master yet")
		}
		close(n.leaving)
		(&sink{n: n}).run(t.Context())
		if <-n.left; attempts < 2 {
			t.Errorf("gave up after %d attempt", attempts)
		}
	})
}

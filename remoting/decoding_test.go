package remoting

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/castor-mq/castor/internal/base/limits"
)

func TestLargeBodiesTakeTurnsAndSmallOnesPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDecoding(nil)
		d.budget.Limit = func() int64 { return minDecoding }
		run := func(bytes int, mayWait bool) error {
			return d.Run(limits.Owner{}, bytes, mayWait, func() error { return nil })
		}
		waited := make(chan error)
		_ = d.Run(limits.Owner{}, MaxFrame, false, func() error {
			if err := run(MaxFrame, true); !errors.Is(err, ErrNoDecoding) {
				t.Errorf("a second large body: %v", err)
			}
			go func() { waited <- run(MaxFrame, true) }()
			synctest.Wait()
			if err := run(limits.MaxInlineBody, false); err != nil {
				t.Errorf("the largest body of a reader: %v", err)
			}
			return nil
		})
		if err := <-waited; err != nil {
			t.Errorf("the body that has waited: %v", err)
		}
	})
}

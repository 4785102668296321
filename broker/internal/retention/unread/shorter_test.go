package unread

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/storage/projection/pins"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestSecondShorteningLeavesTheFormerRetentionInForce(t *testing.T) {
	const between, coldStorage = 4 * time.Minute, ""
	for second, left := range map[int64]time.Duration{1: pins.GraceTime, 24: pins.GraceTime - between} {
		synctest.Test(t, func(t *testing.T) {
			s := New(Deps{Clock: clock.Real{}})
			s.ChangeRetention(coldStorage, 72, 7)
			time.Sleep(between)
			s.ChangeRetention(coldStorage, 7, second)
			time.Sleep(left - time.Second)
			check.Equal(t, fmt.Sprint("during the grace of ", second), s.Retention(coldStorage, second), 72)
			time.Sleep(time.Second)
			check.Equal(t, "after the grace", s.Retention(coldStorage, second), second)
		})
	}
}

package journal_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/removal"
)

func TestOneReasonDoesNotUseTheSampleOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := journal.SampledRemovals{Ledger: removal.NewLedger(zap.NewNop()), Burst: 2, Period: time.Second}
		for range 5 {
			s.Record("m", removal.Command, "dropped")
		}
		s.Record("m", journal.LossReason(journal.ErrDamaged), "dropped")
		check.Equal(t, "in one period", fmt.Sprint(s.Ledger.Counts()), "[{m damage 1} {m order 2}]")
		time.Sleep(time.Second)
		s.Record("m", removal.Command, "dropped")
		check.Equal(t, "in the next", fmt.Sprint(s.Ledger.Counts()), "[{m damage 1} {m order 3}]")
	})
}

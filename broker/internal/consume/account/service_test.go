package account_test

import (
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/state"
)

// keeper logs an offset for each question, in the queue 0 for a skip and 1 for a rewind.
type keeper struct{}

func (keeper) BeforeSkip(topic string) []state.Change {
	return []state.Change{state.KeepFromPut(topic, 0, 1)}
}

func (keeper) BeforeRewind(topic string) []state.Change {
	return []state.Change{state.KeepFromPut(topic, 1, 1)}
}

func TestTheKeeperPrecedesEachOrder(t *testing.T) {
	k := account.Key{Group: "G", Topic: "T"}
	for reason, want := range map[adminext.Reason]string{
		adminext.Seek: "0 0", "rewind": "1 1", "undo": "1 0",
	} {
		b := brokertest.New(t, nil)
		b.Start()
		b.PutTopic("T", 1)
		b.Offsets.Account.Keeper = keeper{}
		check.NoError(t, b.Offsets.Account.Commit(b.Term, func(e *account.Entry) {
			switch reason {
			case "rewind":
				e.Rewind(k, 0)
			case "undo":
				e.Restore(k, 0, nil)
			default:
				e.Pass(k, 0, 1, reason)
			}
		}))
		brokertest.Prints(t, want, b.Store.State.KeepFrom("T", 0), b.Store.State.KeepFrom("T", 1))
	}
}

func TestFollowerReportsOnlyWhatItHasGivenUpAlone(t *testing.T) {
	b := brokertest.New(t, nil)
	b.Start()
	service := b.Offsets.Account
	check.NoError(t, service.Commit(b.Term, func(e *account.Entry) {
		e.Pass(account.Key{Group: adminext.EveryGroup, Topic: state.Topic}, 7, 8, adminext.Damaged)
	}))
	b.Demote()
	service.GiveUp(7)
	service.GiveUp(90)
	check.Equal(t, "the records", service.GivenUp(), 1)
}

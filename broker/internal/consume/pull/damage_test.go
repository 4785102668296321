package pull

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

// damageTwo adds the messages one, two and three to queue 0, and damages the first two. It returns
// the log offset of the first, and their intact records.
func (f *fixture) damageTwo() (first int64, intact []byte) {
	first, second := f.Put("T", 0, "one"), f.Put("T", 0, "two")
	f.Put("T", 0, "three")
	intact = check.Must(f.Store.ReadIntact(nil, first, 1<<20))
	f.Damage(first, "one")
	f.Damage(second, "two")
	return first, intact
}

func TestSingleBrokerGivesUpOnlyDamagedMessages(t *testing.T) {
	f := newFixture(t)
	first, _ := f.damageTwo()
	check.Equal(t, "before the damage", f.pull(from(0)).text, "SUCCESS [ABA] 3")
	check.Equal(t, "at the damage", f.pull(from(3)).text, "SUCCESS [three] 6")
	check.Equal(t, "reported losses", f.Journal.LostRecords(), 2)
	_, err := f.Journal.ReadMessage(first, true, new(message.View))
	check.Equal(t, "a view names the loss", errors.Is(err, journal.ErrDamaged), true)
}

func TestAdjacentDamageSharesOneWait(t *testing.T) {
	f := newFixture(t)
	f.Journal.ReportDamage(f.Log, func() bool { return true })
	f.damageTwo()
	for range 2 {
		if _, err := f.service.Pull(f.call, from(3), new(answer)); err == nil {
			t.Fatal("the pull does not wait for a repair")
		}
		f.Clock.Advance(5 * time.Minute)
	}
	check.Equal(t, "after the wait", f.pull(from(3)).text, "SUCCESS [three] 6")
}

func TestPeerSuppliesDamagedMessages(t *testing.T) {
	f := newFixture(t)
	first, intact := f.damageTwo()
	f.Store.Integrity.SetPeers(func(_ context.Context, at int64, _ int) ([]byte, error) {
		return intact[at-first:], nil
	})
	check.Equal(t, "pull", f.pull(from(3)).text+", "+f.pull(from(4)).text, "SUCCESS [one] 4, SUCCESS [twothree] 6")
	var v message.View
	check.Equal(t, "view", check.Must(f.Journal.ReadMessage(first, true, &v)) && string(v.Body()) == "one", true)
	_, viewErr := f.Journal.ReadMessage(first, false, &v)
	_, copyErr := f.Journal.TryOriginal(first, false, nil, &v)
	if !errors.Is(viewErr, brokerapi.ErrColdRead) || !errors.Is(copyErr, brokerapi.ErrColdRead) {
		t.Errorf("a caller that must not block gets %v and %v", viewErr, copyErr)
	}
	check.Equal(t, "reported losses", f.Journal.LostRecords(), 0)
}

func TestPeerSuppliesAMessageWhoseTopicIsDamaged(t *testing.T) {
	f := newFixture(t)
	at := f.Put("Orders", 0, "one")
	intact := check.Must(f.Store.ReadIntact(nil, at, 1))
	f.Damage(at, "Orders")
	f.Store.Integrity.SetPeers(func(context.Context, int64, int) ([]byte, error) { return intact, nil })
	var v message.View
	check.Equal(t, "found", check.Must(f.Journal.ReadMessage(at, true, &v)) && string(v.Topic()) == "Orders", true)
}

func TestCallerThatMustNotBlockMendsNoQueue(t *testing.T) {
	f := newFixture(t)
	at := f.Put("Orders", 0, "one")
	f.Put("Orders", 0, "two")
	check.NoError(t, f.Store.Sync())
	file := check.Must(f.FS.Open("/store/consumequeue/Orders/0/00000000000000000000"))
	check.Must(file.WriteAt([]byte{1}, 0))
	check.NoError(t, file.Close())
	_, err := f.Journal.ReadMessage(at, false, new(message.View))
	check.Equal(t, "it is sent to a lane", errors.Is(err, brokerapi.ErrColdRead), true)
	check.Equal(t, "found there", check.Must(f.Journal.ReadMessage(at, true, new(message.View))), true)
}

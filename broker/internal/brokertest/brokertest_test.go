package brokertest

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestHeldRecordsStayUnconfirmed(t *testing.T) {
	b := New(t, nil)
	b.Start()
	b.PutTopic("T", 1)
	b.Hold()
	b.Put("T", 0, "first", "K", "v")
	check.Equal(t, "messages during the hold", len(b.Messages("T", 0)), 0)
	b.Hold()
	b.Put("T", 0, "second")
	check.Equal(t, "messages during the next hold", len(b.Messages("T", 0)), 1)
	b.Demote()
	check.Equal(t, "term of a replica", b.Journal.Active(), nil)
	b.Start()
	check.Equal(t, "messages in the next term", len(b.Messages("T", 0)), 2)
	check.Equal(t, "property", string(b.Messages("T", 0)[0].Properties().Lookup("K")), "v")
}

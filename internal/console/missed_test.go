package console

import (
	"testing"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

func TestAGroupShowsWhatItHasMissedUntilThatIsDismissed(t *testing.T) {
	c, a, cfg := twoGroups(t, nil)
	v := visit(t, Config{Admin: cfg})
	admin := adminclient.New(cfg)
	c.OK(a, code.UpdateAndCreateTopic, testcluster.NewTopic("plain", 1), nil)
	for range 3 {
		c.OK(a, code.SendMessage, testcluster.Send("plain", 0), []byte("x"))
	}
	queue := adminclient.Broker{Addr: a}.Queue("plain", 0)
	for _, offset := range []int64{0, 2} {
		check.NoError(t, admin.ResetQueueOffset(t.Context(), queue, "billing", offset))
	}
	const listed = "plain a 0 0 1 2 An offset reset has passed it."
	v.shows("/group?group=billing", "Missed messages to look into and dismiss: 2.*"+listed)
	v.expect("POST /group/dismiss", "confirmed=yes", "Name a consumer group")
	v.expect("POST /group/dismiss?group=billing", "", "Dismiss 2 missed messages of billing")
	v.shows("/group?group=billing", listed)
	v.expect("POST /group/dismiss?group=billing", "confirmed=yes", "Done")
	v.hides(v.shows("/group?group=billing", "Missed messages 0"), "An offset reset")
	c.Crash(c.Brokers[1])
	v.shows("/group?group=billing", "Missed messages Unknown")
}

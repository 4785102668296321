package console

import (
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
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

func TestNamingAndUnsubscribingAGroup(t *testing.T) {
	c, a, cfg := twoGroups(t, nil)
	v := visit(t, Config{Admin: cfg})
	c.OK(a, code.UpdateAndCreateTopic, testcluster.NewTopic("plain", 1), nil)
	c.OK(a, code.SendMessage, testcluster.Send("plain", 0), []byte("x"))
	c.OK(a, code.UpdateConsumerOffset, testcluster.Commit("billing", "plain", 0, 0), nil)
	const edit = "POST /topic/edit?topic=plain&broker=a&read=1&write=1&perm=6"
	const end = "POST /group/unsubscribe?group=billing&topic=plain"
	v.expect(edit, "keepFor=billing,audti", "for audti, but there is no such consumer group")
	v.expect(edit, "keepFor=billing,audti&confirmed=yes", "Done")
	v.expect(edit, "confirmed=yes", "Done")
	v.expect(end, "confirmed=yes", "keeps its messages for billing")
	v.expect(edit, "keepFor=&confirmed=yes", "Done")
	v.shows("/group/unsubscribe?group=billing", "Unsubscribe")
	v.expect(end, "", "gives up 1 unread messages")
	v.expect(end, "confirmed=yes", "Done")
	v.expect(end, "confirmed=yes", "has no subscription")
	v.expect("POST /restore?subject=Group:billing", "", "It is restored")
	v.expect(end, "", "gives up 1 unread messages")
}

package clustercmd

import (
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestALossOfNoGroupIsDismissedWithAll(t *testing.T) {
	misses := []adminclient.BrokerMiss{{Miss: adminext.Miss{Group: adminext.EveryGroup, Reason: adminext.Unclean}}}
	check.Equal(t, "the advice", adviceFor(misses, ""), "To accept the loss: castor missed dismiss -all")
}

func TestMissedMessagesThatTagsLeaveOutStayListed(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		d.order("a", "1", "paid")
		d.order("a", "2", "open")
		d.order("b", "3", "open")
		d.expect("consumer reset G -t T -to latest", 0)
		d.expect("missed resend G -tags paid", 0, "Resent 1 ", "-tags leaves out 2 missed")
		d.expect("missed list G", 0, "^G T a ", "^G T b ")
		d.expect("missed resend G -tags open", 0, "Resent 2 ")
		d.expect("missed list G", 0, "!^G T b ")
	})
}

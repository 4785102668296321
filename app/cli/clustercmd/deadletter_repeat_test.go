package clustercmd

import (
	"testing"

	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestResendOfAMessageWithSeveralDeadLetters(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		h := &header.ConsumerSendMsgBackRequest{Group: "G", Offset: d.order("a", "1", "x"), DelayLevel: -1}
		d.call("a", code.ConsumerSendMsgBack, h, "")
		d.call("a", code.ConsumerSendMsgBack, h, "")
		d.fail("b", "2", -1)
		d.await("deadletter resend G -all -dry-run", "resend 3 ")
		d.expect("deadletter resend G -all -dry-run", 0, "more than once.*: 1, such as id-1")
		d.expect("deadletter dismiss G -all", 0, "Dismissed 3 ", "!warning")
		d.expect("deadletter resend G -id id-1 -handled", 0, "Resent 1 ", "!warning")
		d.await("consume %RETRY%G", `\Abody-1\n\z`)

		d.call("a", code.ConsumerSendMsgBack, h, "")
		d.await("deadletter list G", "id-1")
		d.expect("deadletter resend G -all -handled", 0, "Resent 2 ")
		d.expect("deadletter list", 0, "^G 0 4$")
	})
}

func TestDeadLettersOfADeletedConsumerGroup(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		d.fail("a", "1", -1)
		d.await("deadletter list G", "id-1")
		for _, broker := range []string{"a", "b"} { // As the console does.
			d.call(broker, code.DeleteSubscriptionGroup, &header.DeleteSubscriptionGroupRequest{GroupName: "G"}, "")
		}
		d.expect("deadletter list G", 0, "id-1", "its dead letters remain", "!No retry left")
		d.expect("deadletter resend G -all", 1, `there is no consumer group "G"`, "castor consumer create G")
		d.expect("deadletter dismiss G -all", 0, "Dismissed 1 ")
		d.expect("deadletter list Other", 1, `there is no consumer group "Other"`)
	})
}

package clustercmd

import "testing"

func TestShowTellsWhatAMoveHasLeft(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.mqadmin("updateTopic -c DefaultCluster -t Plain -r 1 -w 1")
		d.expect("topic move Plain -to a -yes -route-wait 1ms", 0, "have moved to a")
		d.expect("produce Plain < one\ntwo\nthree", 0)
		d.expect("produce Plain -deliver-at +1h < later", 0)
		d.expect("consume Plain -group billing -count 1", 0)
		d.expect("topic move Plain -to b -yes -route-wait 1ms", 0, "have moved to b")
		d.mqadmin("updateTopic -c DefaultCluster -t %DLQ%billing -r 1 -w 1")
		d.mqadmin("sendMessage -t %DLQ%billing -b a -i 0 -p dead")
		d.expect("topic show Plain", 0, "Dead letters: 1 of billing")
		d.mqadmin("deleteTopic -c DefaultCluster -t %DLQ%billing")
		d.expect("topic show Plain", 0,
			"^a 1 1 yes no$", "Left on a", "Unread: 2 of billing", "Waiting: timers 1")
		d.expect("status -no-probes", 0, "all is well", "billing has 2 messages waiting", "!(?s)Plain.*\n.*Plain")
		d.expect("topic update Plain -retention 1d", 0)
		d.expect("topic show Plain", 0, "!takes sends again")

		d.mqadmin("updateTopic -c DefaultCluster -t Plain -r 1 -w 1")
		d.expect("topic show Plain", 0, "takes sends again; repeat castor topic move Plain -to b")
		d.expect("topic delete Plain -yes", 0)
		d.expect("topic create Plain", 0)
		d.expect("topic show Plain", 0, "!moved")
	})
}

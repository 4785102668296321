package admin

func retention(c *cluster) {
	c.must("updateTopic -c DefaultCluster -t Sessions -r 1 -w 1 -a +reserve.time=2", "reserve.time=2")
	c.refused("updateTopic -c DefaultCluster -t Sessions -a +reserve.time=100000", "cannot exceed fileReservedTime")
	c.must("sendMessage -t Sessions -p text", "SEND_OK")
	c.must("emptyTopic -c DefaultCluster -t Sessions", `Hid 1 messages of "Sessions"`)
	c.must("topicStatus -t Sessions", `\s0\s+1\s+1\s`)
	c.refused("emptyTopic -c DefaultCluster -t Typo", "has no topic")
	c.refused("emptyTopic -c DefaultCluster -t SCHEDULE_TOPIC_XXXX", "own records")
}

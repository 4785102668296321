package topicinfo

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func text[T any](figure *T) string {
	if figure == nil {
		return "?"
	}
	return fmt.Sprint(*figure)
}

func TestASumHasOnlyWhatAllPartsTell(t *testing.T) {
	config := &body.TopicConfigAndQueueMapping{TopicConfig: body.TopicConfig{ReadQueueNums: 2, WriteQueueNums: 8}}
	static := &body.TopicConfigAndQueueMapping{MappingDetail: &body.TopicQueueMappingDetail{}}
	static.MappingDetail.TotalQueues = 5
	offsets := func(lastMs int64) *body.TopicStatsTable {
		return &body.TopicStatsTable{TopicPutTps: 2, OffsetTable: map[body.MessageQueue]body.TopicOffset{
			{}: {MinOffset: 10, MaxOffset: 14, LastUpdateTimestamp: lastMs},
		}}
	}
	keeps := func(hours string) adminext.StatusTable { return adminext.StatusTable{"fileReservedTime": hours} }
	castor := Part{
		Config: config, Usage: &usage.Topic{Messages: 3, Bytes: 30, PerSecond: 1}, Stats: offsets(7),
		Settings: keeps("-1"),
	}
	// The figures are the queues, messages, rate, bytes, last message and retention.
	for want, other := range map[string]Part{
		"4 6 2 60 7 -1": castor,
		"4 7 3 ? 9 24":  {Config: config, Stats: offsets(9), Settings: keeps("24")},
		"4 ? ? ? ? ?":   {Config: config},
		"? 6 2 60 ? ?":  {Usage: castor.Usage},
		"5 7 3 ? ? ?":   {Config: static, Stats: offsets(adminext.UnknownAge)},
	} {
		s := Total([]Part{other, castor})
		got := fmt.Sprint(text(s.Queues), " ", text(s.Messages), " ", text(s.PerSecond), " ", text(s.Bytes), " ",
			text(s.LastMessageMs), " ", text(s.RetentionHours))
		check.Equal(t, "the figures", got, want)
	}
}

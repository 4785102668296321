package units

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

func TestOrdinaryTopicMayHaveTheNameOfAnLMQ(t *testing.T) {
	tables := state.NewTables()
	tables.ApplyUnlogged(1, state.TopicPut(&body.TopicConfig{TopicName: "%LMQ%ordinary"}))
	for topic, want := range map[string]bool{"%LMQ%light": true, "%LMQ%ordinary": false, "deleted": false} {
		check.Equal(t, topic, IsLight(tables, topic), want)
	}
}

func FuzzPropsOf(f *testing.F) {
	f.Add([]byte("TAGS\x01a\x02KEYS\x01k\x01l\x02TAGS\x01b\x02TAGS\x01\x02UNIQ_KEYS\x01x\x02\x02DELAY\x012"))
	f.Add([]byte("XTAGS\x01a\x02KEYS\x02UNIQ_KEY\x01u\x02INNER_NUM\x013\x02a\x01DELAY\x011\x02"))
	f.Fuzz(func(t *testing.T, text []byte) {
		got := PropsOf(text)
		for name, value := range map[string][]byte{
			message.PropTags: got.Tags, message.PropKeys: got.Keys, message.PropUniqueKey: got.Unique,
			message.PropDelay: got.Delay, message.PropInnerNum: got.batch,
		} {
			check.Equal(t, name, string(value), string(message.Props(text).Lookup(name)))
		}
	})
}

func TestEveryLevelHasADelay(t *testing.T) {
	for level, want := range map[string]time.Duration{"x": time.Second, "1": time.Minute, "9": time.Hour} {
		check.Equal(t, level, Delay([]time.Duration{time.Minute, time.Hour}, ParseLevel([]byte(level))), want)
	}
}

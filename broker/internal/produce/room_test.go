package produce

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
)

// padding returns a property that takes n bytes with its separators.
func padding(n int) string { return "a=" + strings.Repeat("x", n-3) }

func TestASendMayFillThePropertiesButNotASegment(t *testing.T) {
	f := newFixture(t)
	const key = " UNIQ_KEY=k"
	largestText := padding(message.MaxProperties - len(key))
	f.send(single(largestText + key))
	f.send(single("", batchOf("", padding(message.MaxProperties))))
	over := padding(message.MaxProperties + 2)
	for _, req := range []*request{
		single(over), single(largestText + key + " DELAY=1"), single(padding(message.MaxProperties)),
		single(padding(100) + " WAIT=" + strings.Repeat("x", message.MaxProperties)),
	} {
		refused(t, f.refuse(req), code.MessageIllegal, "msg properties length limit 32KB.")
	}

	f.Configure(func(c *conf.Broker) { c.MaxMessageSize = brokertest.SegmentSize })
	sized := func(n int) *request { return single("", func(r *request) { r.Body = make([]byte, n) }) }
	const largest = brokertest.SegmentSize - segmentReserve
	refused(t, f.refuse(sized(largest+1)), code.MessageIllegal, "mappedFileSizeCommitLog")
	_, v := f.send(sized(largest))
	check.Equal(t, "retry", place(f.sendBack(backRequest{Group: "G", Offset: v.PhyOffset()})), scheduleTopic+"/2")
}

func TestAStoredMessageWithoutRoomBecomesARetryAndADeadLetter(t *testing.T) {
	f := newFixture(t)
	for room, want := range map[int]string{
		200: scheduleTopic + "/2 T", 70: scheduleTopic + "/2 T", 20: "%RETRY%G/0 T", 0: "%RETRY%G/0 ",
	} {
		text := padding(message.MaxProperties - room)
		phy, _ := f.consumed(0, text)
		retry := f.sendBack(backRequest{Group: "G", Offset: phy})
		check.Equal(t, fmt.Sprint("retry with room for ", room),
			place(retry)+" "+string(retry.Properties().Lookup(message.PropRetryTopic)), want)
		dead := f.sendBack(backRequest{Group: "G", Offset: phy, DelayLevel: -1})
		check.Equal(t, "dead letter", place(dead), "%DLQ%G/0")
		for _, v := range []*message.View{retry, dead} {
			check.Equal(t, "the producer's property", string(v.Properties().Lookup("a")) == text[2:], true)
		}
	}
	phy := f.Put("T", 0, strings.Repeat("x", brokertest.SegmentSize-200))
	check.Equal(t, "near a segment's size", place(f.sendBack(backRequest{Group: "G", Offset: phy})), "%RETRY%G/0")
}

// exhausted makes a request the last attempt that a consumer sends to its retry topic itself.
func exhausted(r *request) {
	r.Topic, r.QueueID, r.ReconsumeTimes = "%RETRY%G", 0, header.Some[int32](99)
}

func TestAConsumersOwnCopyIsFittedAndCountedWhenStored(t *testing.T) {
	f := newFixture(t)
	f.PutTopic("%RETRY%G", 1)
	f.PutTopic("%DLQ%G", 1)
	const own = " UNIQ_KEY=k RETRY_TOPIC=T RECONSUME_TIME=99 ORIGIN_MESSAGE_ID=0123456789ABCDEF DELAY=3"
	refused(t, f.refuse(single(padding(message.MaxProperties+9)+own, exhausted)), code.MessageIllegal, "too long")
	f.Hold()
	held := f.begin(single(own, exhausted))
	check.Equal(t, "counted before it is stored", f.counted(), "")
	f.Release()
	check.Must(held.Wait(t))
	_, dead := f.send(single(padding(message.MaxProperties-40)+own, exhausted))
	prints(t, "%DLQ%G/0 true", place(dead), strings.Contains(f.counted(), "T@G/dead=2"))
	_, retry := f.send(single(padding(message.MaxProperties-80)+own, to("%RETRY%G", 0)))
	check.Equal(t, "retry", string(retry.Topic()), store.ScheduleTopic)
	full := padding(message.MaxProperties-len(" UNIQ_KEY=k")) + own + " 1ST_POP_TIME=1 ORIGIN_GROUP=G"
	_, retry = f.send(single(full, to("%RETRY%G", 0)))
	_, dead = f.send(single(full, exhausted))
	prints(t, "%RETRY%G/0 %DLQ%G/0", place(retry), place(dead))
}

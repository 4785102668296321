package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
)

func TestSearchFindsDelayedMessagesThatAreLeftOnlyAsCopies(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 16, map[string]string{
			"messageDelayLevel": "1m 1m 1m", "messageIndexEnable": "true",
		})
		b.putTopic("T", "")
		b.putGroupAt("G", "T", 0)
		b.client.ok(code.ConsumerSendMsgBack, back("G", positionOf(t, b.client.order("retried")), 0), nil)
		var keys []string
		for _, key := range []string{"a", "b"} { // The copy of a is copied again.
			keys = append(keys, key, "ID-"+key, b.client.order(key, message.PropDelay, "1").MsgID)
			b.outliveLog()
		}
		for range 2 {
			for _, key := range keys {
				found := b.client.whereIs(adminext.FindRequest{Key: key})
				check.Equal(t, key+": "+found, strings.HasPrefix(found, "T waiting"), true)
			}
			found := b.client.whereIs(adminext.FindRequest{Key: "retried"})
			check.Equal(t, "the retry: "+found, strings.Contains(found, "G retried"), true)
			b.restart()
		}
		b.awaitBodies("T", "a b")
		b.want("matches after the delivery", len(b.client.search(adminext.FindRequest{Key: "a"}).Matches), 1)
	})
}

func TestExportTurnsCopiesOfDelayedMessagesIntoTimers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 12, oneMinute)
		began := time.Now()
		for _, text := range []string{"a", "b"} {
			b.client.send("T", 0, text, message.PropDelay, "1")
			b.outliveLog()
		}
		time.Sleep(20 * time.Second)
		b.client.send("T", 0, "c", message.PropDelay, "1")
		b.stop()
		export := func(dir string, hasTimers bool) string {
			keys := *b.conf.Load()
			keys.TimerWheelEnable = hasTimers
			return fmt.Sprint(store.Export(check.Must(StoreConfig(&keys)), b.mem, zap.NewNop(), dir))
		}
		own := b.store.Dir("config")
		b.want("elsewhere", strings.Contains(export("/elsewhere", true), "without -to"), true)
		b.want("without timers", strings.Contains(export(own, false), "timerWheelEnable=true"), true)
		b.want("the export", export(own, true), "<nil>")
		b.want("its repetition", export(own, true), "<nil>")

		b.start()
		delivered, _ := b.store.State.DelayOffset(1)
		b.want("the cursor of the level", delivered, int64(2))
		b.want("there are timers", b.store.Queues.Get(rocketmq.TimerTopic, 0).Max() >= 2, true)
		b.want("early messages", len(b.all("T", 0)), 0)
		b.awaitBodies("T", "a b")
		waited := time.Since(began)
		b.want(fmt.Sprint("they are on time after ", waited), waited >= time.Minute && waited < 75*time.Second, true)
		b.awaitBodies("T", "a b c")
	})
}

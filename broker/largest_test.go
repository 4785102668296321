package broker

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func TestAFullDiskNamesItsLargestTopicsToThoseWhoMaySeeThem(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 100, secured(nil))
		s := addTeams(b.testBroker)
		for range 300 {
			s.a.send("a-t", 0, "small")
			s.a.send("a-t", 0, bulk[:2000])
		}
		s.b.send("b-t", 0, bulk)
		sizes := func(user string) adminext.StatusTable {
			reply := b.login(user).ok(code.GetBrokerRuntimeInfo, nil, nil)
			return adminext.DecodeBrokerStatus(decode[body.KVTable](t, reply.Body).Table).TopicBytes
		}
		b.want("topics of a disk with room", len(sizes("root")), 0)

		check.NoError(t, check.Must(b.mem.Create("/other")).Allocate(0, 79*smallSegment))
		b.restart()
		var stored int64
		for _, q := range b.store.Queues.Topic("a-t").Queues() {
			for offset := range q.Max() {
				stored += int64(check.Must(q.At(offset)).Size)
			}
		}
		all := sizes("root")
		if got := all.Int("a-t").V; got < stored*8/10 || got > stored*12/10 || all.Int("b-t").V < bulkBytes {
			t.Errorf("a-t has %d bytes, but the estimates are %v", stored, all)
		}
		own := sizes("b")
		b.want("a tenant sees its own topic", own["b-t"], all["b-t"])
		for topic := range own {
			b.want("a tenant sees "+topic, strings.HasPrefix(topic, "b-"), true)
		}
	})
}

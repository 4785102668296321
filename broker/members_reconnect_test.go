package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// joinWith joins G with a version of a subscription to T, and with further topics.
func (p *peer) joinWith(tags string, version int64, topics ...string) *peer {
	d := consumerBeat(fmt.Sprint("member", version), "G", append([]string{"T"}, topics...)...)
	s := &d.ConsumerDataSet[0].SubscriptionDataSet[0]
	s.SubString, s.SubVersion = tags, version
	p.beat(d)
	time.Sleep(time.Second)
	return p
}

// pullVersion returns the messages of a pull that relies on the heartbeats, or "waits".
func (p *peer) pullVersion(version int64) string {
	h := &header.PullMessageRequest{ConsumerGroup: "G", Topic: "T", MaxMsgNums: 32, SubVersion: version}
	reply := p.call(code.PullMessage, h, nil)
	if code.Response(reply.Code) == code.SubscriptionNotExist {
		return "waits"
	}
	return fmt.Sprint(bodies(p.records(reply.Body)))
}

// Java 4.x pulls on a new connection for up to 30 s before it sends a heartbeat there.
func TestAPullWithoutAHeartbeatGetsNoOtherMembersFilter(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		first := g.master.connect().joinWith("A", 1)
		second := g.master.connect().joinWith("B", 2)
		p := g.master.connect()
		p.send("T", 0, "A", "TAGS", "A")
		p.send("T", 0, "B", "TAGS", "B")
		check.Equal(t, "beside their first connections", p.pullVersion(1)+p.pullVersion(2), "[A][B]")

		g.follower.connect().joinWith("B", 2)
		check.Equal(t, "at a follower that knows only the other", g.follower.client.pullVersion(1), "[A]")

		first.Close()
		time.Sleep(time.Second)
		second.joinWith("B", 2)
		check.Equal(t, "after a disconnect", p.pullVersion(1), "waits")
		check.Equal(t, "without a version", p.pullVersion(0), "waits")
		check.Equal(t, "the other member", p.pullVersion(2)+second.pullVersion(0), "[B][B]")
		time.Sleep(35 * time.Second)
		check.Equal(t, "long after it", p.pullVersion(0), "waits")
		check.Equal(t, "after its heartbeat", p.joinWith("A", 1).pullVersion(1), "[A]")
	})
}

func TestABannedPullWithoutAHeartbeatIsRefusedAtOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startTrio(t, nil).master
		b.connect().joinWith("B", 2)
		b.connect().joinWith("A", 1).Close()
		time.Sleep(time.Second)
		b.client.ok(code.UpdateAndGetGroupForbidden, rawHeader{"group": "G", "topic": "T", "readable": "false"}, nil)
		h := &header.PullMessageRequest{ConsumerGroup: "G", Topic: "T", MaxMsgNums: 32, SubVersion: 1}
		check.Equal(t, "code", code.Response(b.client.call(code.PullMessage, h, nil).Code), code.NoPermission)
	})
}

func TestAPullWithoutAHeartbeatWaitsIfTheFiltersAreTooLongToKeep(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.connect().joinWith(strings.Repeat("B", 5000), 2)
		g.master.connect().joinWith(strings.Repeat("A", 5000), 1).Close()
		time.Sleep(time.Second)
		check.Equal(t, "messages", g.master.client.pullVersion(1), "waits")
	})
}

func TestAPullWithoutAHeartbeatDoesNotWaitIfTheFiltersAgree(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.client.send("T", 0, "A", "TAGS", "A")
		g.master.connect().joinWith("A", 2)
		g.master.connect().joinWith("A", 1, "Other").Close()
		time.Sleep(time.Second)
		check.Equal(t, "messages", g.master.client.pullVersion(1), "[A]")
	})
}

package group

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// elect has the controllers make a broker the master.
func (f *fixture) elect(b *dev.Server) {
	f.T.Helper()
	text, err := os.ReadFile(b.StorePath("brokerIdentity"))
	check.NoError(f.T, err)
	parts := strings.Split(string(text), "#") // cluster, name, id
	id, err := strconv.ParseInt(parts[len(parts)-1], 10, 64)
	check.NoError(f.T, err)
	h := header.ElectMasterRequest{
		ClusterName: parts[0], BrokerName: dev.Group, BrokerID: id, DesignateElect: true,
		InvokeTime: time.Now().UnixMilli(),
	}
	// A master that was below its minimum can still count as sick when its followers return. The controllers
	// then switch by themselves, perhaps to this replica, and refuse another switch meanwhile.
	f.until("the controllers accept the switch", func() bool {
		return f.AwaitMaster("") == b.Addr || slices.ContainsFunc(f.Controllers, func(c string) bool {
			_, err := f.Call(c, code.ControllerElectMaster, &h, nil) // One of them leads.
			return err == nil
		})
	})
	f.until("it is elected", func() bool { return f.AwaitMaster("") == b.Addr })
}

// TestReplicaThatLostEverything: a replica comes back without its store when the others have deleted the beginning
// of their logs. It fetches everything, can be elected, and then has the topics, the offsets, and the numbers of
// queues whose messages are all gone.
func TestReplicaThatLostEverything(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, expiringKeys)
		master := f.AwaitMaster("")
		f.makeTopic(master, "Old")
		f.makeTopic(master, "New")
		for i := range 7 {
			check.NoError(t, f.send(master, "Old", 2, fmt.Sprint(i)))
		}
		g := body.SubscriptionGroupConfig{}
		g.SetDefaults()
		g.GroupName = "readers"
		f.OK(master, code.UpdateAndCreateSubscriptionGroup, nil, fastjson.Marshal(&g))
		f.OK(master, code.UpdateConsumerOffset, testcluster.Commit("readers", "Old", 2, 5), nil)
		for i := range 400 {
			check.NoError(t, f.send(master, "New", 1, fmt.Sprint(i, strings.Repeat("x", 4000))))
		}
		lost := f.Brokers[0]
		if lost.Addr == master {
			lost = f.Brokers[1]
		}
		f.Crash(lost)
		root := lost.StorePath()
		files, err := os.ReadDir(root)
		check.NoError(t, err)
		for _, e := range files {
			if e.Name() != "brokerIdentity" {
				check.NoError(t, os.RemoveAll(filepath.Join(root, e.Name())))
			}
		}
		var first header.GetMinOffsetResponse
		f.until("the beginning of the log expires", func() bool {
			f.OK(master, code.DeleteExpiredCommitLog, nil, nil)
			h := &header.GetMinOffsetRequest{Topic: "New", QueueID: 1}
			check.NoError(t, f.OK(master, code.GetMinOffset, h, nil).Decode(&first))
			return first.Offset > 0
		})
		f.Restart(lost)
		f.whole()
		f.elect(lost)
		f.until("the new master serves", func() bool { return f.send(lost.Addr, "New", 0, "x") == nil })
		// The deletion may have gone on since the first look.
		oldest := &header.GetMinOffsetRequest{Topic: "New", QueueID: 1}
		if err := f.OK(lost.Addr, code.GetMinOffset, oldest, nil).Decode(&first); err != nil {
			t.Fatal(err)
		}
		got := f.textsFrom(lost.Addr, "New", 1, first.Offset)
		if len(got) != 400-int(first.Offset) || !strings.HasPrefix(got[len(got)-1], "399x") {
			t.Errorf("%d messages from %d on", len(got), first.Offset)
		}
		var offset header.QueryConsumerOffsetResponse
		query := &header.QueryConsumerOffsetRequest{ConsumerGroup: "readers", Topic: "Old", QueueID: 2}
		err = f.OK(lost.Addr, code.QueryConsumerOffset, query, nil).Decode(&offset)
		if err != nil || offset.Offset != 5 {
			t.Errorf("offset %d %v", offset.Offset, err)
		}
		h := testcluster.Send("Old", 2, message.PropTags, "t")
		var sent header.SendMessageResponse
		err = f.OK(lost.Addr, code.SendMessage, h, []byte("later")).Decode(&sent)
		if err != nil || sent.QueueOffset != 7 {
			t.Errorf("the queue goes on at %d: %v", sent.QueueOffset, err)
		}
		if got := f.textsFrom(lost.Addr, "Old", 2, 7); len(got) != 1 || got[0] != "later" {
			t.Error(got)
		}
	})
}

package namesrv

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func compacted(r *Registration) {
	c := r.Topics["T"]
	c.Attributes = map[string]string{rocketmq.CleanupAttribute: "COMPACTION"}
	r.Topics["T"] = c
}

func TestCompactedTopicTakesSendsOnlyWithAllItsGroups(t *testing.T) {
	b := newBench(t)
	join := func(name string, id int64, more ...setting) {
		addr := fmt.Sprint(name, id)
		b.join(reg(name, id, addr, append([]setting{has("T", "U"), compacted, full, link(addr)}, more...)...))
	}
	expect := func(when string, want int32) {
		t.Helper()
		check.Equal(t, "the permission "+when, b.perms("T")["a"], want)
		check.Equal(t, "that of an ordinary topic", b.perms("U")["a"], 6)
	}
	join("a", 0)
	join("b", 0)
	join("b", 1)
	expect("at first", 6)
	b.disconnect("b0")
	expect("without a master", 4)
	b.disconnect("b1")
	expect("without a group", 4)
	join("b", 0)
	expect("after its return", 6)

	_, fx := b.table.WipeWrite("b")
	b.apply(fx)
	expect("while a group is drained", 4)
	join("b", 0, perm("T", 4))
	expect("once that group has given its queues up", 6)
	_, fx = b.table.AddWrite("b")
	b.apply(fx)

	join("b", 0)
	b.disconnect("b0")
	join("b", 0, has("U", "V"))
	expect("after a return without the topic", 6)
	join("b", 0)
	b.disconnect("b0")
	b.apply(b.table.DeleteTopic("T", ""))
	join("a", 0)
	expect("of a new topic", 6)
}

func TestRestartedServerKnowsTheGroupsOfACompactedTopic(t *testing.T) {
	opts := Options{FS: vfs.NewMem(clock.Real{})}
	register := func(f *fixture, name string) {
		var b body.RegisterBrokerBody
		b.TopicConfigSerializeWrapper.TopicConfigTable = map[string]body.TopicConfig{"U": {TopicName: "U"}, "T": {
			TopicName: "T", Perm: 6, ReadQueueNums: 1, WriteQueueNums: 1,
			Attributes: map[string]string{rocketmq.CleanupAttribute: "COMPACTION"},
		}}
		f.ok(code.RegisterBroker, registerHeader(name, 0, name+":1"), fastjson.Marshal(&b))
	}
	stored := func(t *testing.T, want bool) {
		check.Eventually(t, "the file is written", func() bool {
			text, _ := opts.FS.ReadFile("/home/namesrv/kvConfig.json.compacted")
			return strings.Contains(string(text), `"b"`) == want
		})
	}
	run := func(name string, perm int32, groups ...string) {
		t.Run(name, func(t *testing.T) {
			f := startOn(t, opts, nil)
			for _, group := range groups {
				register(f, group)
			}
			check.Equal(t, "the permission", f.lookup("T").QueueDatas[0].Perm, perm)
			if stored(t, perm == 4 || len(groups) > 1); name == "b is given up" {
				f.ok(code.DeleteKVConfig,
					&header.DeleteKVConfigRequest{Namespace: routeext.DepartedNamespace, Key: "b"}, nil)
				stored(t, false)
			}
		})
	}
	run("at first", 6, "a", "b")
	run("b is down", 4, "a")
	run("b is back", 6, "a", "b")
	run("b is given up", 4, "a")
	run("afterwards", 6, "a")
}

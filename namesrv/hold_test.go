package namesrv

import (
	"testing"

	dto "github.com/prometheus/client_model/go"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestHoldTakesEveryWritableQueue(t *testing.T) {
	files := vfs.NewMem(clock.Real{})
	restart := func(name string, step func(*fixture)) {
		t.Run(name, func(t *testing.T) {
			step(startOn(t, Options{FS: files}, func(c *conf.Namesrv) { c.OrderMessageEnable = true }))
		})
	}
	restart("hold", func(f *fixture) {
		f.ok(code.PutKVConfig, &header.PutKVConfigRequest{Namespace: orderNamespace, Key: "T1", Value: "a:4"}, nil)
		f.wantPerm(6) // The answer is now cached.
		f.ok(code.PutKVConfig, &header.PutKVConfigRequest{Namespace: routeext.HoldNamespace, Key: "T1"}, nil)
		check.Equal(f.t, "permission", f.lookup("T1").QueueDatas[0].Perm, 4)
		check.Equal(f.t, "fixed list", f.lookup("T1").OrderTopicConf, "")
		check.Equal(f.t, "permission of another topic", f.lookup("T2").QueueDatas[0].Perm, 6)
	})
	restart("release", func(f *fixture) {
		f.wantPerm(4)
		var held dto.Metric
		check.NoError(f.t, f.metrics.heldTopics.Write(&held))
		check.Equal(f.t, "metric", held.GetGauge().GetValue(), 1)
		f.ok(code.DeleteKVConfig, &header.DeleteKVConfigRequest{Namespace: routeext.HoldNamespace, Key: "T1"}, nil)
		check.Equal(f.t, "permission", f.lookup("T1").QueueDatas[0].Perm, 6)
		check.Equal(f.t, "fixed list", f.lookup("T1").OrderTopicConf, "a:4")
	})
}

func TestHoldCoversTheStandbyName(t *testing.T) {
	w := newWorld(map[string]*Broker{"a": {}}, nil, map[string]string{"T": "add b"}, false)
	own := body.QueueData{BrokerName: "a", Perm: 6, ReadQueueNums: 1, WriteQueueNums: 1}
	queues := w.route("T", &Topic{Queues: []body.QueueData{own}, standbys: []string{"a"}}).QueueDatas
	check.Equal(t, "permissions", [2]int32{queues[0].Perm, queues[1].Perm}, [2]int32{4, 0})
}

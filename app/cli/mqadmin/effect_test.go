package mqadmin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

var noTopic = &refusal{code: code.TopicNotExist}

func TestQueuesThatCannotBeReadAreNotGuessed(t *testing.T) {
	for _, c := range []struct {
		options string
		route   any
		want    string
	}{
		{"", route, "give -r and -w"}, {" -r 4", route, "give -r and -w"}, {" -r 4 -w 4 --keep", route, "CODE: 16"},
		{" -r 4 -w 4", route, "<nil>"}, {"", noTopic, "<nil>"},
	} {
		_, _, err := runLine(t, "updateTopic -b h:1 -t T"+c.options, responses{
			code.GetTopicConfig: &refusal{code: code.NoPermission}, code.GetRouteInfoByTopic: c.route,
			code.UpdateAndCreateTopic: nil,
		})
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%q: got %v, want %s", c.options, err, c.want)
		}
	}
}

func TestQueuesThatCannotBeReadAreTakenFromTheRoute(t *testing.T) {
	wide := body.TopicRouteData{
		BrokerDatas: []body.BrokerData{
			{BrokerName: "a", BrokerAddrs: map[int64]string{0: "h:1"}},
			{BrokerName: "b", BrokerAddrs: map[int64]string{0: "h:2"}},
		},
		QueueDatas: []body.QueueData{
			{BrokerName: "b", ReadQueueNums: 32, WriteQueueNums: 32, Perm: 6},
			{BrokerName: "a", ReadQueueNums: 16, WriteQueueNums: 12, Perm: 6},
		},
	}
	for _, cause := range []code.Response{code.NoPermission, code.RequestCodeNotSupported} {
		out, _, err := runLine(t, "updateTopic -b h:1 -t T -p 4", responses{
			code.GetTopicConfig: &refusal{code: cause}, code.GetRouteInfoByTopic: wide, code.UpdateAndCreateTopic: nil,
			code.GetAllTopicConfig: &refusal{code: code.NoPermission},
		})
		if want := "readQueueNums=16, writeQueueNums=12, perm=R--"; err != nil || !strings.Contains(out, want) {
			t.Errorf("%v: got %q and %v, want %s", cause, out, err, want)
		}
	}
}

func TestUpdateOfAnLMQReportsNoChange(t *testing.T) {
	implied := body.TopicConfig{ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6}
	var warnings strings.Builder
	_, _, err := withTool(t, responses{code.GetTopicConfig: implied, code.UpdateAndCreateTopic: nil},
		func(tool *tool) error {
			tool.stderr = &warnings
			return tool.start(strings.Fields("updateTopic -b h:1 -t %LMQ%x"))
		})
	if err != nil || warnings.Len() > 0 {
		t.Errorf("got %q and %v", warnings.String(), err)
	}
}

func TestGroupWithoutMasterIsAFailure(t *testing.T) {
	out, _, err := runLine(t, "updateTopic -c C -t T", responses{
		code.GetTopicConfig: noTopic, code.UpdateAndCreateTopic: nil,
		code.GetBrokerClusterInfo: body.ClusterInfo{
			ClusterAddrTable: map[string][]string{"C": {"a", "b"}},
			BrokerAddrTable: map[string]body.BrokerData{
				"a": {BrokerAddrs: map[int64]string{1: slave}}, "b": {BrokerAddrs: map[int64]string{0: master}},
			},
		},
	})
	if !strings.Contains(fmt.Sprint(err), "a has no master") || out != "create topic to "+master+" success.\n" {
		t.Errorf("output %q, error %v", out, err)
	}
}

func TestUnconfirmedSendIsAFailure(t *testing.T) {
	out, _, err := runLine(t, "sendMessage -t T -p x", responses{
		code.GetRouteInfoByTopic: route, code.SendMessageV2: &refusal{code: code.FlushSlaveTimeout},
	})
	if err == nil || !strings.Contains(out, "FLUSH_SLAVE_TIMEOUT") {
		t.Errorf("output %q, error %v", out, err)
	}
}

func TestIntervalContinuesAfterAFailure(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	rounds := 0
	run := repeating(func(tool *tool) error {
		if rounds++; rounds == 3 {
			interrupt()
			return nil
		}
		go func(c *clock.Manual) {
			c.BlockUntil(1)
			c.Advance(2 * time.Second)
		}(tool.clock.(*clock.Manual))
		return errors.New("outage")
	})
	_, s, err := withTool(t, nil, func(tool *tool) error {
		tool.ctx, tool.opts = ctx, values{given: map[string]string{"i": "2"}, read: map[string]bool{}}
		return run(tool)
	})
	if err != nil || rounds != 3 || strings.Count(s.stderr.String(), "outage") != 2 {
		t.Errorf("%d rounds, error %v, stderr %q", rounds, err, &s.stderr)
	}
}

func TestFiguresOfAnUnreachableBrokerAreUnknown(t *testing.T) {
	for line, want := range map[string]string{
		"clusterList": "unknown\n", "clusterList -m": "unknown\n", "clusterList -m --json": `"inTotalToday": null`,
	} {
		out, _, err := runLine(t, line, responses{
			code.GetBrokerClusterInfo: clusters, code.GetBrokerRuntimeInfo: &refusal{code: code.SystemError},
		})
		out = strings.ReplaceAll(out, " \n", "\n")
		if err == nil || !strings.Contains(out, want) || strings.Contains(out, "0.00") {
			t.Errorf("%s: output %q, error %v", line, out, err)
		}
	}
}

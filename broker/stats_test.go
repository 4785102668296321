package broker

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestViewStats(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	view := func(name, key string) *header.ViewBrokerStatsDataRequest {
		return &header.ViewBrokerStatsDataRequest{StatsName: name, StatsKey: key}
	}
	for range 3 {
		b.client.send("T", 0, "hello")
	}
	b.client.pull("G", "T", 0, 0)
	for _, c := range []struct {
		name, key string
		sum       int64
	}{{"TOPIC_PUT_NUMS", "T", 3}, {"GROUP_GET_NUMS", "T@G", 3}, {"BROKER_PUT_NUMS", "DefaultCluster", 3}, {"BROKER_GET_NUMS", "DefaultCluster", 3}} {
		got := decode[body.BrokerStatsData](t, b.client.ok(code.ViewBrokerStatsData, view(c.name, c.key), nil).Body)
		for _, item := range []body.BrokerStatsItem{got.StatsMinute, got.StatsHour, got.StatsDay} {
			if item.Sum != c.sum || item.Tps <= 0 {
				t.Errorf("%s %s: %+v", c.name, c.key, got)
			}
		}
	}
	size := decode[body.BrokerStatsData](t, b.client.ok(code.ViewBrokerStatsData, view("TOPIC_PUT_SIZE", "T"), nil).Body)
	if size.StatsDay.Sum < 300 || size.StatsDay.Avgpt != float64(size.StatsDay.Sum)/3 {
		t.Errorf("sizes: %+v", size.StatsDay)
	}
	for _, k := range [][2]string{{"TOPIC_PUT_NUMS", "none"}, {"GROUP_GET_NUMS", "T"}, {"GROUP_GET_NUMS", "T@none"}, {"SNDBCK_PUT_NUMS", "T@G"}, {"BROKER_PUT_NUMS", "other"}, {"no such", ""}} {
		b.client.refused(code.ViewBrokerStatsData, view(k[0], k[1]), nil, code.SystemError, fmt.Sprintf("The stats <%s> <%s> not exist", k[0], k[1]))
	}
}

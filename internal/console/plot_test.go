package console

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestRatesAreUnknownAndNeverZeroAtAChangeOfMaster(t *testing.T) {
	type broker struct{ id, puts, boot int64 } // A boot time of 0 stands for no answer.
	var before map[string]reading
	for i, round := range []struct {
		want    string
		brokers map[string]broker
	}{
		{"NaN", map[string]broker{"a": {0, 100, 1}, "b": {2, 0, 1}, "c": {3, 0, 1}}},
		{"10", map[string]broker{"a": {0, 120, 1}, "b": {2, 0, 1}, "c": {3, 0, 0}}},
		{"NaN", map[string]broker{"a": {0, 0, 0}, "b": {2, 0, 1}}},
		{"NaN", map[string]broker{"b": {2, 0, 1}}},
		{"NaN", map[string]broker{"b": {2, 0, 1}}},
		{"NaN", map[string]broker{"b": {0, 4, 1}}},
		{"10", map[string]broker{"b": {0, 24, 1}, "a": {1, 0, 2}}},
		{"NaN", map[string]broker{"b": {0, 30, 2}}},
		{"0", map[string]broker{"b": {0, 30, 2}}},
		{"NaN", nil},
	} {
		now := map[string]reading{}
		for addr, b := range round.brokers {
			r := reading{Broker: adminclient.Broker{Name: "g", ID: b.id}, at: time.Unix(int64(2*i), 0)}
			if b.boot != 0 {
				r.BrokerStatus = adminext.DecodeBrokerStatus(map[string]string{
					series[0].key: fmt.Sprint(b.puts), "bootTimestamp": fmt.Sprint(b.boot),
				})
			}
			now[addr] = r
		}
		check.Equal(t, fmt.Sprint("round ", i), fmt.Sprint(measure(before, now)[0]), round.want)
		before = now
	}
}

func TestAPlotHasGapsAndMarks(t *testing.T) {
	var times []time.Time
	for i := range int64(5) {
		times = append(times, time.Unix(10*i, 0))
	}
	marks := []mark{{time.Unix(-1, 0), "earlier"}, {time.Unix(20, 0), "election"}}
	p := &page{Zone: loadZone("Asia/Shanghai")}
	got := p.newPlot("", times, []float64{1000, 1500, math.NaN(), 500, math.NaN()}, marks)
	check.Equal(t, "line", got.Line, "M0.0 500.0h0L250.0 250.0M750.0 750.0h0")
	check.Equal(t, "texts", fmt.Sprintln(got.Latest, got.Top, got.Marks), "Unknown 2k [{500 08:00:20 election}]\n")
}

package mqadmin

import (
	"fmt"
	"math"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

func clusterCommands() []command {
	return []command{{
		name: "clusterList", brief: "Lists the brokers of all clusters with their load.",
		example: "-n 127.0.0.1:9876",
		run:     repeating(clusterList), json: true,
		options: []option{
			opt("m", "moreStats", kindFlag, "show the message counts of today and yesterday"),
			opt("c", "clusterName", kindText, "only this cluster"), intervalOption,
		},
	}}
}

func clusterList(t *tool) error {
	clusters, err := t.client.ClusterInfo(t.ctx)
	if err != nil {
		return err
	}
	var rows []brokerRow
	err = adminclient.ForEach(adminclient.BrokersIn(clusters, t.opts.text("c")), func(b adminclient.Broker) error {
		info, err := t.client.BrokerStatus(t.ctx, b.Addr)
		rows = append(rows, brokerRow{b, info.Table})
		return err
	})
	if len(rows) == 0 && t.opts.text("c") != "" {
		t.warnf("the name server knows no cluster %q", t.opts.text("c"))
	}
	if t.opts.has("m") {
		t.printClusterTotals(rows)
	} else {
		t.printClusterLoad(rows)
	}
	return err
}

// brokerRow is a broker and its runtime table, which is nil if the broker is unreachable.
type brokerRow struct {
	adminclient.Broker
	info adminext.StatusTable
}

// number returns a figure, or 0 if it is unknown.
func (r brokerRow) number(key string) float64 {
	if n := r.info.Float(key); !math.IsNaN(n) {
		return n
	}
	return 0
}

// backlog formats the length of a request queue and the age of its head.
func (r brokerRow) backlog(pool string) string {
	return fmt.Sprintf("%.0f,%.0fms",
		r.number(pool+"ThreadPoolQueueSize"), r.number(pool+"ThreadPoolQueueHeadWaitTimeMills"))
}

func (r brokerRow) dailyCounts(prefix string) (yesterday, today int64) {
	morning := r.number(prefix + "TodayMorning")
	return int64(morning - r.number(prefix+"YesterdayMorning")), int64(r.number(prefix+"TodayNow") - morning)
}

// addTo adds a row whose first cells, as many as named, come from the name server. The others are
// unknown if the broker is unreachable.
func (r brokerRow) addTo(tb *table, named int, cells ...any) {
	for i := named; r.info == nil && i < len(cells); i++ {
		cells[i] = unknownCell{}
	}
	tb.add(cells...)
}

// unknownCell is null in JSON.
type unknownCell struct{}

func (unknownCell) String() string               { return "unknown" }
func (unknownCell) MarshalJSON() ([]byte, error) { return []byte("null"), nil }

func (t *tool) printClusterLoad(rows []brokerRow) {
	const common = "%-22v  %-22v  %-4v  %-22v %-16v  %16v  %30v  %-22v  "
	tb := t.table(common+"%-11v  %-12v  %-8v  %-10v",
		"#Cluster Name", "#Broker Name", "#BID", "#Addr", "#Version", "#InTPS(LOAD)", "#OutTPS(LOAD)",
		"#Timer(Progress)", "#PCWait(ms)", "#Hour", "#SPACE", "#ACTIVATED")
	tb.rowFormat = common + "%11v  %-12v  %-8v  %10v"
	for _, r := range rows {
		in := fmt.Sprintf("%9.2f(%s)", r.number("putTps"), r.backlog("send"))
		out := fmt.Sprintf("%9.2f(%s|%s)", r.number("getTransferredTps"), r.backlog("pull"), r.backlog("ack"))
		timer := fmt.Sprintf("%.0f-%.0f(%.1fw, %.1f, %.1f)", r.number("timerReadBehind"), r.number("timerOffsetBehind"),
			r.number("timerCongestNum")/10000, r.number("timerEnqueueTps"), r.number("timerDequeueTps"))
		hours := 0.0
		if first := r.number("earliestMessageTimeStamp"); first > 0 {
			hours = (float64(t.clock.NowMs()) - first) / (3600 * 1000)
		}
		r.addTo(tb, 4, r.Cluster, r.Name, r.ID, r.Addr, r.info["brokerVersionDesc"], in, out, timer,
			int64(r.number("pageCacheLockTimeMills")), twoPlaces(hours), fourPlaces(r.number("commitLogDiskRatio")),
			r.info["brokerActive"])
	}
	tb.end(nil)
}

func (t *tool) printClusterTotals(rows []brokerRow) {
	tb := t.table("%-16v  %-32v %14v %14v %14v %14v",
		"#Cluster Name", "#Broker Name", "#InTotalYest", "#OutTotalYest", "#InTotalToday", "#OutTotalToday")
	for _, r := range rows {
		inYesterday, inToday := r.dailyCounts("msgPutTotal")
		outYesterday, outToday := r.dailyCounts("msgGetTotal")
		r.addTo(tb, 2, r.Cluster, r.Name, inYesterday, outYesterday, inToday, outToday)
	}
	tb.end(nil)
}

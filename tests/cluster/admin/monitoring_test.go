package admin

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func traces(c *cluster, m *member) {
	c.t.Setenv("TZ", "UTC")
	c.must("updateTopic -c DefaultCluster -t Trace", "success")
	c.until("the route", "topicRoute -t Trace", "broker-a")
	records := strings.NewReplacer(",", "\x01", ";", "\x01\x02").Replace(
		"Pub,1000,r,P,T,ID,,,h,4,7,0,offsetId,true;Pub,2000,r,Old,T,ID,,,h,4,8,0,true;" +
			"Pub,1000,r,P,T,other,,,h,4,7,0,o,true;" +
			"SubBefore,3000,r,G,q,ID,0,;SubAfter,q,ID,12,false,,1,3000,G;SubAfter,q,ID,1,true,,0,4000,A;" +
			"SubAfter,q,ID,13,true,,0,5000,G;")
	m.call(c, code.SendMessage, &header.SendMessageRequest{
		ProducerGroup: "P", Topic: "Trace", DefaultTopic: "TBW102", Properties: "KEYS\x01ID other ID",
	}, []byte(records))
	const (
		sent     = "#Type      #ProducerGroup       #ClientHost          #SendTime            #CostTimes #Status   \n"
		received = "#Type      #ConsumerGroup       #ClientHost          #ConsumerTime        #CostTimes #Status   \n"
	)
	c.must("queryMsgTraceById -t Trace -i ID -c 5 -b 0", "^"+regexp.QuoteMeta(
		sent+"Pub        P                    127.0.0.1            1970-01-01 00:00:01  7ms        success   \n\n"+
			sent+"Pub        Old                  127.0.0.1            1970-01-01 00:00:02  8ms        success   \n\n"+
			received+
			"Sub        A                    127.0.0.1            1970-01-01 00:00:04  1ms        success   \n\n"+
			received+
			"Sub        G                    127.0.0.1            1970-01-01 00:00:03  12ms       failed    \n"+
			"Sub        G                    127.0.0.1            1970-01-01 00:00:05  13ms       success   \n\n")+"$")
	c.findsNothing("queryMsgTraceById -t Trace -i none", "no trace")
	c.findsNothing("queryMsgTraceById -t Trace -i ID -e 2001-01-01", "no trace")
	c.refused("queryMsgTraceById -i ID", "RMQ_SYS_TRACE_TOPIC")
}

func latencies(c *cluster) {
	c.must("sendMsgStatus -b broker-a -c 2 -s 12",
		`^(rt=\d+ms, SendResult=SendResult \[sendStatus=SEND_OK, .*topic=broker-a, .*queueOffset=[12], .*\]\n){2}$`)
	c.must("printMsg -t broker-a", "BODY: hello jodiehello jodie\n")
	c.refused("sendMsgStatus -b broker-a -c 0", "must be positive")
	const row = `DefaultCluster {12}broker-a {18}\d+\.\d\d +`
	c.must("clusterRT -a 3 -i 0", `^#Cluster Name +#Broker Name +#RT +#successCount  #failCount\n`+row+`3 +0 +\n$`)
	c.must("clusterRT -a 1 -i 0 -c DefaultCluster -p true -m room",
		`^\d{4}-\d\d-\d\d [\d:]{8}\|room\|DefaultCluster\|broker-a\|\d+\n$`)
	c.refused("clusterRT -c Nope", "Nope")
	c.must("updateBrokerConfig -b $BROKER -k maxMessageSize -v 2000", "success")
	exit, out, errs := c.run("clusterRT -a 1 -i 0 -s 3000")
	c.must("updateBrokerConfig -b $BROKER -k maxMessageSize -v 4194304", "success")
	if exit != 1 || !regexp.MustCompile(row+`0 +1 +\n$`).MatchString(out) || !strings.Contains(errs, "broker-a: ") {
		c.t.Errorf("failed sends: exit %d, %s%s", exit, out, errs)
	}
}

func exportedMetrics(c *cluster) {
	c.must("exportMetrics -c DefaultCluster -f $DIR", `^export $DIR/metrics.json success\n$`)
	var got struct {
		EvaluateReport map[string]struct {
			RuntimeQuota struct {
				DiskRatio            map[string]string
				Tps, OneDayNum       map[string]float64
				TopicSize, GroupSize int
			}
			RuntimeVersion struct{ ClientInfo []string }
		}
		TotalData struct{ TotalTps, TotalOneDayNum map[string]float64 }
	}
	check.NoError(c.t, json.Unmarshal(check.Must(os.ReadFile(filepath.Join(c.dir, "metrics.json"))), &got))
	report := got.EvaluateReport["broker-a"]
	quota := report.RuntimeQuota
	check.Equal(c.t, "clients", fmt.Sprint(report.RuntimeVersion.ClientInfo), "[GO%V5_5_0]")
	check.Equal(c.t, "counts",
		quota.TopicSize > 1 && quota.GroupSize > 0 && quota.DiskRatio["commitLogDiskRatio"] != "", true)
	check.Equal(c.t, "rates", fmt.Sprint(len(quota.Tps), len(got.TotalData.TotalTps), len(quota.OneDayNum)), "4 4 4")
	check.Equal(c.t, "total rate", got.TotalData.TotalTps["totalNormalInTps"], quota.Tps["normalInTps"])
	check.Equal(c.t, "daily totals", fmt.Sprint(got.TotalData.TotalOneDayNum), fmt.Sprint(quota.OneDayNum))
	c.refused("exportMetrics -c Nope -f $DIR", "Nope")
}

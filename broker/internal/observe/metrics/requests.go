package metrics

import (
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/remoting"
)

const remotingProtocol = "remoting"

var rpcLabels = []string{"protocol_type", "request_code", "response_code", "is_long_polling", "result"}

var requestSection = section{status: requestStatus, metrics: []Metric{
	{
		Name: "rocketmq_processor_watermark", Type: gauge, Labels: []string{"processor"},
		Help:    "Requests that wait: sends for their confirmation, others for a worker.",
		Collect: collectWatermarks,
	},
	{
		Name: "rocketmq_rpc_latency", Type: histogram, Unit: "milliseconds", Labels: rpcLabels,
		Help:    "Time from the arrival of a request to its answer. Unsupported requests have the code unknown.",
		Collect: collectCalls,
	},
	{
		Name: "rocketmq_go_held_pulls", Type: gauge,
		Help:    "Pulls that wait for a message.",
		Collect: func(s *scrape) { s.add(float64(s.HeldPulls())) },
	},
}}

func collectWatermarks(s *scrape) {
	s.add(float64(s.Store.Waiting()), "send")
	s.add(float64(s.PullQueue.Depth()), "pull")
	s.add(float64(s.QueryQueue.Depth()), "query_message")
	s.add(float64(s.AdminQueue.Depth()), "admin")
}

var outcomeLabels = map[remoting.Outcome]string{
	remoting.Sent: "success", remoting.Oneway: "oneway",
	remoting.Failed: "process_request_failed", remoting.Unreachable: "write_channel_failed",
}

func collectCalls(s *scrape) {
	s.Stats.EachCall(func(class stats.CallClass, h stats.Histogram) {
		request := "unknown"
		if class.Code != remoting.NoRoute {
			request = strings.ToLower(class.Code.String())
		}
		response := strings.ToLower(class.Result.String())
		held := strconv.FormatBool(class.Held)
		s.addHistogram(h, remotingProtocol, request, response, held, outcomeLabels[class.Outcome])
	})
}

// requestStatus reports under the names of Java's thread pools. A send waits for its confirmation
// instead of a thread, and lite pulls share the queue of pulls.
func requestStatus(s *figures, t statusTable) {
	c := s.Config()
	t.setPool("send", s.Store.Waiting(), int(c.SendThreadPoolQueueCapacity), 0)
	t.setPool("pull", s.PullQueue.Depth(), s.PullQueue.Capacity(), s.PullQueue.HeadWait())
	t.setPool("litePull", 0, int(c.LitePullThreadPoolQueueCapacity), 0)
	t.setPool("query", s.QueryQueue.Depth(), s.QueryQueue.Capacity(), s.QueryQueue.HeadWait())
	t.setPool("ack", 0, int(c.AckThreadPoolQueueCapacity), 0)
	t.setInt("EndTransactionThreadPoolQueueCapacity", int64(c.EndTransactionPoolQueueCapacity))
}

func (t statusTable) setPool(name string, size, capacity int, headWait time.Duration) {
	t.setInt(name+"ThreadPoolQueueSize", int64(size))
	t.setInt(name+"ThreadPoolQueueCapacity", int64(capacity))
	t.setInt(name+"ThreadPoolQueueHeadWaitTimeMills", headWait.Milliseconds())
}

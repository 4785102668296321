package mirror

import (
	"fmt"
	"maps"

	"github.com/castor-mq/castor/app/cli"
)

// object is the report for -json. A sum is null if one of its parts is unknown.
func (r report) object() cli.Object {
	var queues, unfinished []cli.Object
	sums := map[string]handled{}
	incomplete := map[string]bool{}
	for _, row := range r.rows {
		sum := sums[row.queue.topic]
		sum.add(row.handled)
		if row.unknown {
			incomplete[row.queue.topic] = true
		}
		sums[row.queue.topic] = sum
		queues = append(queues, row.object())
	}
	topics := cli.Object{}
	for topic, sum := range sums {
		known := !incomplete[topic]
		topics[topic] = cli.Object{"copied": cli.Known(sum.Copies, known), "filtered": cli.Known(sum.Filtered, known)}
	}
	for _, t := range r.left {
		unfinished = append(unfinished, cli.Object{
			"kind": t.kind, "of": cli.OrNull(t.owner), "broker": t.broker,
			"count": cli.Known(t.count, t.unknown == nil), "error": cli.Known(fmt.Sprint(t.unknown), t.unknown != nil),
		})
	}
	return cli.Object{
		"topics": topics, "queues": queues, "unfinished": cli.Known(unfinished, r.counted),
		"lag": cli.Known(r.lag, len(incomplete) == 0), "lost": cli.Known(r.lost, len(incomplete) == 0),
	}
}

func (r queueStatus) object() cli.Object {
	o := cli.Object{
		"queue": r.queue.id, "target": cli.Known(r.destination, r.destination != "-"), "end": r.end,
		"position": r.next, "lag": r.end - r.next, "waitingTimestamp": r.waitingMs, "running": r.running,
		"problem": cli.OrNull(r.problem), "expired": r.lost.Expired, "skipped": r.lost.Skipped, "removed": r.removed,
	}
	for name, value := range o {
		o[name] = cli.Known(value, !r.unknown)
	}
	maps.Copy(o, cli.Object{"topic": r.queue.topic, "broker": cli.Known(r.queue.broker, r.queue.broker != "-")})
	return o
}

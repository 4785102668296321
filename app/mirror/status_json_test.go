package mirror

import (
	"errors"
	"testing"

	"github.com/castor-mq/castor/app/cli"
)

func TestStatusAsJSON(t *testing.T) {
	t.Parallel()
	a, b := startSite(t, keys{}, "broker-a"), startSite(t, keys{}, "broker-a")
	a.putTopic(shape{"broker-a": 1}, nil)
	a.fill(3)
	running := a.mirrorTo(b)
	a.awaitLagZero(b)
	running.stop()
	contains(t, a.command(b, "status", "-json"), `"target":"broker-a/0","topic":"T","waitingTimestamp":null}],`+
		`"topics":{"T":{"copied":3,"filtered":0}},"unfinished":[]} error: <nil>`)
	a.fill(2)
	out := a.command(b, "status", "-json", "-wait", "1ms")
	contains(t, out, `{"lag":2,"lost":0,"queues":[{"broker":"broker-a","end":5,`)
	contains(t, out, `"unfinished":[]} error: the lag is still 2`)

	out = cli.JSONLine(report{
		rows: []queueStatus{{queue: a.queue("T", "gone", 0), unknown: true}},
		left: backlog{{kind: kindPops, broker: "gone", unknown: errors.New("down")}}, counted: true,
	}.object())
	contains(t, out, `{"lag":null,"lost":null,"queues":[{"broker":"gone","end":null,`)
	contains(t, out, `{"copied":null,"filtered":null}},"unfinished":[{"broker":"gone","count":null,"error":"down",`)
}

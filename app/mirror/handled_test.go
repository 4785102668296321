package mirror

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestStatusCountsCopiedAndFilteredMessages(t *testing.T) {
	a, b := startPair(t, 1, nil)
	send := func(tags ...string) {
		for _, tag := range tags {
			a.send(queue0, tag, keys{"TAGS": tag})
		}
	}
	send("Sent", "Sent")
	running := a.mirrorTo(b, "-topics", "T:Paid")
	contains(t, a.command(b, "status", "-wait", "1m"), "COPIED FILTERED T 0 2 (no message has passed the filter)")
	send("Paid", "Sent", "Paid", "Sent")
	contains(t, a.command(b, "status", "-wait", "1m"), "COPIED FILTERED T 2 4 TOPIC")
	running.stop()
	contains(t, a.command(b, "status"), "COPIED FILTERED T 2 4 TOPIC")
	send("Sent")
	a.mirrorTo(b)
	contains(t, a.command(b, "status", "-wait", "1m"), "COPIED FILTERED T 3 4 TOPIC")
}

func TestDoubtfulTagsNeedATrailingSeparator(t *testing.T) {
	for _, tag := range []string{"in stock", "Paid|Sent", "Paid;Orders", "Paid，Orders"} {
		parse := func(filter string) (options, error) {
			return parseOptions([]string{"-from", "127.0.0.1:1", "-to", "127.0.0.1:2", "-topics", "Events:" + filter})
		}
		_, err := parse(tag)
		contains(t, fmt.Sprint(err), "end the filter with ||")
		check.Equal(t, "the tags", fmt.Sprint(check.Must(parse(tag+"||")).topics), "map[Events:["+tag+"]]")
	}
	_, err := parseOptions([]string{"-from", "a:1", "-to", "b:1", "-topics", "Events:|| ||"})
	contains(t, fmt.Sprint(err), "tag filter for the topic Events")
}

package mirror

import (
	"fmt"
	"testing"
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

func TestMistypedTagsAreRefused(t *testing.T) {
	for _, topics := range []string{"Events:Paid|Sent", "Events:Paid;Orders", "Events:Paid，Orders", "Events:|| ||"} {
		_, err := parseOptions([]string{"-from", "a:1", "-to", "b:1", "-topics", topics})
		contains(t, fmt.Sprint(err), "the tags of Events")
	}
}

package rocketmq

import (
	"testing"

	"github.com/castor-mq/castor/message"
)

func TestShortenDropsOnlyTheNotesThatItMust(t *testing.T) {
	const own, origin, cluster = "a\x01b\x02", "ORIGIN_MESSAGE_ID\x01i\x02", "CLUSTER\x01c\x02"
	const all = own + origin + cluster
	for limit, want := range map[int]string{len(all): all, len(all) - 1: own + origin, 0: own} {
		if got := string(Shorten(message.Props(all), limit)); got != want {
			t.Errorf("limit %d: got %q, want %q", limit, got, want)
		}
	}
}

package timer

import (
	"fmt"
	"io"
	"net/netip"
	"testing"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

// scannedCopy returns a copy of one timer message. Castor's copies name their origin.
func scannedCopy(t *testing.T, topic string, at int64, origin ...int64) *message.View {
	host := netip.MustParseAddrPort("127.0.0.1:10911")
	d := &message.Draft{Topic: topic, Body: []byte("body"), BornHost: host, StoreHost: host,
		Properties: fmt.Appendf(nil, "%s\x01T\x02%s\x015000\x02", message.PropRealTopic, message.PropTimerOutMs)}
	for _, phy := range origin {
		rocketmq.MarkTimer.Set(d, phy)
	}
	var v message.View
	check.NoError(t, d.Prepare())
	check.NoError(t, v.Parse(d.Encode(nil, 3, at, 0)))
	return &v
}

// Java has written a timer at offset 100, and a copy of it at 200.
func TestScanOfAJavaLogFindsWhatIsPending(t *testing.T) {
	for name, c := range map[string]struct {
		later         *message.View
		readErr, want error
		pending       bool
	}{
		"delivered by Java":          {later: scannedCopy(t, "T", 300)},
		"delivered elsewhere":        {later: scannedCopy(t, "U", 300), pending: true},
		"settled by Castor":          {later: scannedCopy(t, "T", 300, 200)},
		"an earlier copy is settled": {later: scannedCopy(t, "T", 300, 100), pending: true},
		"an expired origin": {later: scannedCopy(t, "T", 300, 200), readErr: journal.ErrExpired,
			pending: true},
		"an unreadable origin": {scannedCopy(t, "T", 300, 200), io.ErrNoProgress, io.ErrNoProgress, true},
	} {
		timer := func(at int64) *message.View { return scannedCopy(t, rocketmq.TimerTopic, at) }
		j := javaScan{pending: map[identity]int64{},
			read: func(at int64) (*message.View, error) { return timer(at), c.readErr }}
		check.NoError(t, j.visit(100, timer(100)))
		check.NoError(t, j.visit(200, timer(200)))
		check.Equal(t, name+": error", j.visit(300, c.later), c.want)
		f := parseFields(timer(200).Properties())
		check.Equal(t, name, fmt.Sprint(j.wanted(timer(100), &f), j.wanted(timer(200), &f)),
			fmt.Sprint(false, c.pending))
	}
}

func TestJavasCheckpointFinishesOnlyWhatIsBelowBothBounds(t *testing.T) {
	for bounds, pending := range map[[2]int64]int{{5001, 4}: 0, {5000, 4}: 1, {5001, 3}: 1} {
		j := javaScan{pending: map[identity]int64{}, finishedMs: bounds[0], finishedOffset: bounds[1]}
		check.NoError(t, j.visit(100, scannedCopy(t, rocketmq.TimerTopic, 100)))
		check.Equal(t, fmt.Sprint(bounds), len(j.pending), pending)
	}
}

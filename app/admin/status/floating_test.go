package status

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// floats gives the group a floating IP, about which its replicas say this. An older one says
// nothing.
func floats(says ...string) func(*watched) {
	return func(w *watched) {
		w.config += "groupAddress=b1\ngroupAddressFloats=true\n"
		for i, text := range says {
			if text != "" {
				w.info[fmt.Sprint("b", i+1)][adminext.HasAddressKey] = text
			}
		}
	}
}

func TestOnlyACertainlyMisplacedFloatingIPIsFound(t *testing.T) {
	const yes, no = "true", "false"
	for name, c := range map[string]struct {
		says       []string
		change     func(*watched)
		want, note string
	}{
		"on the master":   {says: []string{yes, no, no}, note: "b1, with the master"},
		"on a follower":   {says: []string{no, yes, no}, note: "b2, which forwards to the master"},
		"on none":         {says: []string{no, no, no}, want: "FloatingIPMisplaced b1|0"},
		"an older broker": {says: []string{no, no, ""}},
		"two beside it":   {says: []string{yes, yes, ""}, want: "FloatingIPMisplaced b1|2", note: "b1, b2"},
		"a host is down": {
			says: []string{no, no, no}, change: func(w *watched) { w.down = []string{"b3"} }, want: "ProcessDown b3",
		},
		"a load balancer": {
			says: []string{no, no, no}, change: func(w *watched) { w.config += "groupAddressFloats=false\n" },
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWatched()
			floats(c.says...)(w)
			if c.change != nil {
				c.change(w)
			}
			s := w.status(t)
			check.Equal(t, name, brief(s), c.want)
			check.Equal(t, name+": the note", s.Groups[0].AddressNote(), c.note)
		})
	}
}

func TestAFloatingIPThatMovesIsNotMisplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, result := newWatched(), make(chan *Status)
		floats("false", "false", "false")(w)
		go func() { result <- w.status(t) }()
		time.Sleep(addressMoveTime / 2)
		w.mu.Lock()
		w.info["b2"][adminext.HasAddressKey] = "true"
		w.mu.Unlock()
		check.Equal(t, "the alerts", brief(<-result), "")
	})
}

func TestHostsThatAreNotReadyExplainAMissingFloatingIP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched()
		floats("false", "false", "false")(w)
		for _, info := range w.info {
			info["notReady"] = "why"
		}
		for _, finding := range w.status(t).Findings {
			check.Equal(t, "a finding", finding.Name, adminext.ProcessNotReady)
		}
	})
}

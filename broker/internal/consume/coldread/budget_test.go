package coldread

import (
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/conf"
)

// drain lets a group read single bytes until it is throttled, and returns its bytes per window.
func drain(t *testing.T, group string, windows int, keys map[string]string) (read []int64) {
	t.Helper()
	keys["cgColdReadThreshold"], keys["globalColdReadThreshold"] = "100", "400"
	keys["brokerIP1"], keys["brokerIP2"] = "127.0.0.1", "127.0.0.1"
	config, _, err := conf.Load[conf.Broker]("", keys, nil)
	if err != nil {
		t.Fatal(err)
	}
	b := budget{groups: map[string]*usage{}, ownLimit: func(g string) (int64, bool) { return 7, g == "fixed" }}
	for now := time.Unix(1, 0); len(read) < windows; now = now.Add(window) {
		for !b.exceeded(&config.ColdReads, now, group) {
			b.add(&config.ColdReads, now, group, 1)
		}
		read = append(read, b.total)
	}
	return read
}

func TestLimitsPerWindow(t *testing.T) {
	simple := map[string]string{"coldCtrStrategyEnable": "true", "usePIDColdCtrStrategy": "false"}
	for _, test := range []struct {
		group string
		keys  map[string]string
		want  []int64
	}{
		{"g", map[string]string{}, []int64{100, 100, 100}},
		{"g", simple, []int64{100, 150, 225, 337, 400, 320, 400}},
		{"fixed", simple, []int64{7, 7, 7}},
	} {
		if got := drain(t, test.group, len(test.want), test.keys); !slices.Equal(got, test.want) {
			t.Errorf("%s with %v read %v, want %v", test.group, test.keys, got, test.want)
		}
	}
}

func TestPIDStaysNearItsTarget(t *testing.T) {
	var sum int64
	for _, n := range drain(t, "g", 120, map[string]string{"coldCtrStrategyEnable": "true"})[20:] {
		sum += n
	}
	if mean := sum / 100; mean < 300 || mean > 340 {
		t.Errorf("the mean is %d bytes per window, want about 320", mean)
	}
}

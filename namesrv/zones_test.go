package namesrv

import (
	"maps"
	"testing"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting/body"
)

func TestZonesGetTheirOwnReplica(t *testing.T) {
	b := newBench(t)
	for i, zone := range []string{"east", "east", "West"} {
		r := replicaOf("a", int64(i+1), i == 0, false)
		r.Zone = zone
		if _, _, err := b.register(r); err != nil {
			t.Fatal(err)
		}
	}
	check := func(zone string, want map[int64]string) {
		t.Helper()
		var route body.TopicRouteData
		var got map[int64]string
		err := fastjson.Unmarshal(b.view.route("T1", false, zone), &route)
		for _, data := range route.BrokerDatas {
			got = data.BrokerAddrs
		}
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("zone %q: got %v (%v), want %v", zone, got, err, want)
		}
	}
	check("WEST", map[int64]string{0: "a:3", 2: "a:2", 3: "a:1"})
	check("east", map[int64]string{0: "a:1", 2: "a:2", 3: "a:3"})
	check("", map[int64]string{0: "a:1", 2: "a:2", 3: "a:3"})
	check("north", nil)
	b.disconnect("a:3")
	check("west", map[int64]string{0: "a:1", 2: "a:2"})
}

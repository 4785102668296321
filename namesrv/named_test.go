package namesrv

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/netw/named"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
)

// route is routeAt for the main listener.
func (v *view) route(name string, legacy bool, zone string) []byte {
	return v.routeAt(0, name, routeForm{legacy: legacy, zone: zone})
}

// newNamedBench returns a bench whose listener 1 is vpn, and 2 is out.
func newNamedBench(t *testing.T) *bench {
	b := newBench(t)
	b.table.listeners = []string{"vpn", "out"}
	b.apply(Effects{Brokers: true})
	return b
}

func withNames(r *Registration, own, group string) *Registration {
	r.named = namedAddrs{check.Must(named.Addrs(own)), check.Must(named.Addrs(group))}
	return r
}

func (b *bench) addrsAt(listener int) string {
	return fmt.Sprint(decodeRoute(b.t, b.view.routeAt(listener, "T1", routeForm{})).BrokerDatas[0].BrokerAddrs)
}

// The route of a listener is the main one with each address replaced, whatever shapes it.
func TestNamedRoutesDifferOnlyInAddresses(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		b, flag := newNamedBench(t), func(name string) bool { return rapid.Bool().Draw(rt, name) }
		b.acting = true
		standby, fixedRoles, balanced := flag("standbyRoute"), flag("fixed roles"), flag("groupAddress")
		for range 12 {
			name, id := rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "group"), rapid.Int64Range(1, 3).Draw(rt, "id")
			r, group := replicaOf(name, id, flag("master"), standby), ""
			if r.Zone = []string{"east", "west"}[id%2]; fixedRoles {
				r.replica.id, r.ActingMaster = 0, header.Some(true)
			}
			if balanced {
				r.replica.groupAddr, group = name+":9", "out=out-"+name+":9"
			}
			if flag("leaves") && flag("really") {
				b.disconnect(r.Link)
			} else {
				b.join(withNames(r, "out=out-"+r.Addr, group))
			}
			for _, zone := range []string{"", "east"} {
				var main, out, vpn body.TopicRouteData
				for listener, route := range []*body.TopicRouteData{&main, &vpn, &out} {
					if text := b.view.routeAt(listener, "T1", routeForm{zone: zone}); text != nil {
						check.NoError(t, fastjson.Unmarshal(text, route))
					}
				}
				if d := cmp.Diff(publishList(&main), publishList(&vpn)); d != "" {
					rt.Fatalf("keys move at a listener that no broker names: %s", d)
				}
				for i, data := range main.BrokerDatas {
					for id, addr := range data.BrokerAddrs {
						data.BrokerAddrs[id] = "out-" + addr
					}
					for addr := range maps.Values(vpn.BrokerDatas[i].BrokerAddrs) {
						if !strings.HasSuffix(addr, ".no-vpn-address.invalid:10911") {
							rt.Fatalf("vpn shows %s", addr)
						}
					}
				}
				if d := cmp.Diff(main, out); d != "" {
					rt.Fatalf("zone %q: %s", zone, d)
				}
			}
		}
	})
}

func TestChangedNamesReachRoutes(t *testing.T) {
	b := newNamedBench(t)
	for _, step := range []struct{ main, own, group, want string }{
		{"", "", "", "map[0:id0-a.no-out-address.invalid:10911]"},
		{"", "out=x:1", "", "map[0:x:1]"},
		{"", "out=y:1;vpn=z:1", "vpn=lb:2", "map[0:y:1]"},
		{"", "out=y:1", "out=lb:2", "map[0:lb:2 1:y:1]"},
		{"lb:1", "out=y:1", "", "map[0:y:1]"},
	} {
		r := withNames(replicaOf("a", 1, true, false), step.own, step.group)
		r.replica.groupAddr = step.main
		b.join(r)
		check.Equal(t, fmt.Sprint(step), b.addrsAt(2), step.want)
	}
	check.Equal(t, "the main route", b.addrsAt(0), "map[0:lb:1 1:a:1]")
}

func TestNamedLookupsAreCached(t *testing.T) {
	b := newNamedBench(t)
	b.join(withNames(replicaOf("a", 1, true, false), "out=x:1", ""))
	allocs := testing.AllocsPerRun(10, func() {
		for listener := range 3 {
			b.view.routeAt(listener, "T1", routeForm{})
		}
	})
	check.Equal(t, "allocations", allocs, 0)
	_, fx := b.join(withNames(replicaOf("a", 1, true, false), "out=x:1", ""))
	check.Equal(t, "a renewal outdates the answers", fx.Brokers, false)
}

func TestAddressProblems(t *testing.T) {
	const lacks, broker, group = "its namedAddresses lacks that name", "another broker", "another broker group"
	for _, c := range []struct {
		own, group [3]string // Of a:1, a:2 and b:1.
		want       [3]string
	}{
		{own: [3]string{"h:1", "h:2", "h:3"}, group: [3]string{"h:1", "h:1", "h:9"}},
		{own: [3]string{"h:1", "", "h:3"}, want: [3]string{"", lacks, ""}},
		{group: [3]string{"h:8", "h:8", "h:9"}, want: [3]string{lacks, lacks, lacks}},
		{own: [3]string{"h:1", "h:1", "h:3"}, want: [3]string{broker, broker, ""}},
		{own: [3]string{"h:1", "h:2", "h:2"}, want: [3]string{"", broker, broker}},
		{own: [3]string{"h:1", "h:2", "h:3"}, group: [3]string{"h:9", "", "h:9"}, want: [3]string{group, "", group}},
		{own: [3]string{"h:1", "h:2", "h:3"}, group: [3]string{"h:3", "", ""}, want: [3]string{group, "", broker}},
	} {
		b, got := newNamedBench(t), map[string]string{}
		name := func(addr string) string { return strings.TrimSuffix("out="+addr, "out=") }
		members := []*Registration{
			replicaOf("a", 1, true, false), replicaOf("a", 2, false, false), replicaOf("b", 1, true, false),
		}
		for i, r := range members {
			b.join(withNames(r, name(c.own[i]), name(c.group[i])))
		}
		for _, p := range b.view.world.Load().addressProblems(b.table.listeners) {
			if p.Listener == "out" {
				got[p.Addr], _, _ = strings.Cut(p.Reason, " has ")
			}
		}
		check.Equal(t, fmt.Sprint(c.own, c.group), [3]string{got["a:1"], got["a:2"], got["b:1"]}, c.want)
	}
}

func TestStandbyNameSharesItsAddressesWithoutAProblem(t *testing.T) {
	b := newNamedBench(t)
	for id := range int64(2) {
		b.join(withNames(replicaOf("a", id+1, id == 0, true), fmt.Sprintf("out=h:%d;vpn=v:%[1]d", id+1), ""))
	}
	b.join(withNames(reg("a.standby", 0, "a:2"), "out=h:2;vpn=v:2", ""))
	w := b.view.world.Load()
	check.Equal(t, "broker names", len(w.brokers), 2)
	check.Equal(t, "problems", fmt.Sprint(w.addressProblems(b.table.listeners)), "[]")
}

func TestChangedGroupAddressOfASlaveIsChecked(t *testing.T) {
	b := newNamedBench(t)
	b.join(withNames(replicaOf("a", 1, true, false), "out=h:1;vpn=v:1", ""))
	b.join(withNames(replicaOf("b", 1, true, false), "out=h:3;vpn=v:3", "out=lb:2"))
	problemsWith := func(group string) int {
		b.join(withNames(replicaOf("a", 2, false, false), "out=h:2;vpn=v:2", group))
		return len(b.view.world.Load().addressProblems(b.table.listeners))
	}
	check.Equal(t, "with its own", problemsWith("out=lb:1"), 0)
	check.Equal(t, "with that of b", problemsWith("out=lb:2"), 2)
}

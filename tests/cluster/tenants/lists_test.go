package tenants

import (
	"slices"
	"sync"
	"time"
)

// A list of empty things is the shortest text that a server decodes to the most memory. The longest
// one nearly fills a frame. Several of the decodable length are sent at once.
const longestList, decodableList, listsAtOnce = 4 << 20, 30_000, 6

// listKind is a kind of request at a door.
type listKind struct {
	kind *kind
	door door
}

// listKinds returns the requests whose bodies have a list. Those that every application sends come first.
func (all *tables) listKinds() (list []listKind) {
	add := func(at door, kinds []*kind) {
		for _, k := range kinds {
			if slices.ContainsFunc(k.bodies, hasList) && !slices.Contains(list, listKind{k, at}) {
				list = append(list, listKind{k, at})
			}
		}
	}
	isHeartbeat := func(k *kind) bool { return k.name == "HEART_BEAT" }
	heartbeat := all.requests[slices.IndexFunc(all.requests, isHeartbeat)]
	add(atMaster, []*kind{heartbeat})
	add(atProxy, []*kind{heartbeat})
	add(atMaster, all.ofClients)
	add(atProxy, all.ofProxies)
	add(atGRPC, all.methods)
	add(atFollower, all.requests)
	add(atNames, all.ofNames)
	return list
}

func hasList(s *shape) bool { return s.form == asList || slices.ContainsFunc(s.fields, hasList) }

// longLists returns a request for each list in the body of each kind, which is to be filled.
func (r *run) longLists() (requests []*request) {
	const firstSerial = 1 << 29
	var inner []*request
	for n, next := range r.tables.listKinds() {
		ordinary := r.first.drawWith(int64(firstSerial+n), func(d *drawer) *request {
			d.setScene(next.kind, next.door, d.styleFor(next.kind))
			return d.ordinary(next.kind, next.door, ordinaryUser)
		})
		into := &requests
		for i, v := range ordinary.parts() {
			if v.form == asList {
				q := ordinary.clone()
				q.parts()[i].empties = longestList
				*into = append(*into, q)
				into = &inner
			}
		}
	}
	return append(requests, inner...)
}

// sendLongList sends a request of longLists. The servers have a cap on their memory, so the judge of
// survival sees if they decode too much.
func (r *run) sendLongList(q *request) []*request {
	const wait = 10 * time.Second
	defer r.first.disconnect()
	r.first.send(q, wait)
	shorter := q.clone()
	for _, v := range shorter.parts() {
		v.empties = min(v.empties, decodableList)
	}
	var all sync.WaitGroup
	for range listsAtOnce {
		all.Go(func() { r.first.send(shorter, wait) })
	}
	all.Wait()
	r.repeated.Add(1 + listsAtOnce)
	return []*request{shorter, q}
}

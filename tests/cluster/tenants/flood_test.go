package tenants

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"
)

// A flood begins with a wave of so many bytes or requests, and doubles it up to three times.
const (
	waveBytes    = 8 << 20
	waveRequests = 2000
)

// flood repeats a request with new names while the servers keep something of it, until it is refused. It ends
// earlier if the heap grows no faster than the ledger's charges. The ledger would then refuse it in time, which
// package robust checks for each limit.
func (r *run) flood(number int) []*request {
	defer r.first.disconnect()
	q := r.drawFlood(number)
	host, part := r.cluster.masterHost(), "broker"
	if q.door != atMaster && !q.isSend() {
		host = r.cluster.followerHost()
	}
	if (q.door == atProxy || q.door == atGRPC) && !q.isSend() {
		part = "proxy"
	}
	first, err := r.cluster.measure(host, part)
	last, waves := first, 0
	for goesOn := true; goesOn && err == nil; waves++ {
		isRefused := r.sendWave(q, 1<<min(waves, 3))
		before := last
		if last, err = r.cluster.measureAtRest(host, part); err == nil {
			goesOn = r.judgeMemory(q, part, last) && !isRefused && isGrowing(first, before, last)
		}
	}
	if waves > 2 {
		r.t.Logf("flood %d, %s at %s: after %d waves, a %s has %v, and had %v", number, q.kind.name, q.door, waves,
			part, last, first)
	}
	if r.judgeLogs(); err != nil && !r.isBroken {
		r.t.Errorf("measure the flood of %v: %v", q, err)
	}
	return []*request{q}
}

// isGrowing compares the heap after a wave with those before the flood and before the wave.
func isGrowing(first, before, now heap) bool {
	// A smaller growth of the heap or of the charges may have other causes. A sample of charges shows their rate.
	const heapNoise, chargeNoise, sample = 3 << 20, 200 << 10, 4 << 20
	if now.charged-before.charged > chargeNoise {
		return now.charged-first.charged < sample || now.excess()-first.excess() > 2*heapNoise
	}
	return now.excess()-before.excess() > heapNoise
}

// sendWave reports whether the servers have refused most of the wave.
func (r *run) sendWave(q *request, scale int) (isRefused bool) {
	count := scale * min(waveRequests, waveBytes/(q.size()+1)+1)
	var refused atomic.Int64
	inParallel(count, func(int) {
		r.repeated.Add(1)
		if got := r.first.send(q, q.usualWait()); got.result != served && got.result != unanswered {
			refused.Add(1)
		}
	})
	return refused.Load() > int64(count)*9/10
}

// floodKind is a kind of request that an application may send, with a style of message.
type floodKind struct {
	kind  *kind
	style *style
}

// floodKinds returns each send with each style, and every other request with any. The seed fixes their order.
func (all *tables) floodKinds() (list []floodKind) {
	random := rand.New(rand.NewPCG(uint64(*seedFlag), 0))
	for _, k := range slices.Concat(slices.Compact(slices.Clone(all.ofClients)), all.methods) {
		if !k.isSend() {
			list = append(list, floodKind{kind: k})
			continue
		}
		for i := range styles {
			list = append(list, floodKind{k, &styles[i]})
		}
	}
	random.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

// drawFlood returns the next kind of request that is served, with texts that are new each time and as long as the
// servers allow.
func (r *run) drawFlood(number int) *request {
	const attemptsPerKind, firstSerial = 8, 1 << 30
	kinds := r.tables.floodKinds()
	for ; ; r.nextFloodKind++ {
		next := kinds[r.nextFloodKind%len(kinds)]
		for attempt := range attemptsPerKind {
			var texts []*value
			q := r.first.drawWith(int64(firstSerial+number*attemptsPerKind+attempt), func(d *drawer) (q *request) {
				q, texts = d.floodRequest(next)
				return q
			})
			if r.first.send(q, time.Second).result == served {
				r.nextFloodKind++
				return r.first.enlarge(q, texts, number%3 == 0)
			}
		}
		if r.judgeLogs(); r.isBroken {
			return r.first.draw(firstSerial)
		}
	}
}

// floodRequest returns an ordinary request, and those of its texts that are to be new each time. New topics and
// groups would use up their limit before anything else could grow, so most floods keep those names.
func (d *drawer) floodRequest(f floodKind) (q *request, texts []*value) {
	at := pick(d, atMaster, atMaster, atFollower, atProxy)
	if f.kind.method != nil {
		at = atGRPC
	}
	d.setScene(f.kind, at, cmp.Or(f.style, d.styleFor(f.kind)))
	q = d.ordinary(f.kind, at, ordinaryUser)
	keepsNames := !d.oneIn(5)
	for _, parent := range q.parts() {
		for _, v := range parent.items {
			isName := parent.form != asProperties && (v.role == topicName || v.role == groupName)
			isKept := v.role == address || v.role == messageBody || isName && keepsNames
			if v.form == asText && !isKept {
				v.isMarked = !isName
				texts = slices.Insert(texts, d.below(len(texts)+1), v)
			}
		}
	}
	return q, texts
}

// enlarge makes texts as long, and then lists as large, as they can be in a request that is still served.
func (team *firstTeam) enlarge(q *request, texts []*value, hasLongText bool) *request {
	const mostBytes = 1 << 20
	raise := func(size *int, steps ...int) {
		for _, step := range steps {
			old := *size
			if *size = step; q.size() > mostBytes || team.send(q.clone(), time.Second).result != served {
				*size = old
				return
			}
		}
	}
	for _, v := range texts {
		raise(&v.length, 24, 60, 120, 250, 480, 1000)
	}
	// Long texts make a wave short, so only some floods have one.
	if i := slices.IndexFunc(texts, func(v *value) bool { return v.length == 1000 }); i >= 0 && hasLongText {
		raise(&texts[i].length, 4000, 16_000)
	}
	for _, v := range q.parts() {
		if v.form == asList || v.form == asBatch {
			raise(&v.repeats, 15, 200)
		}
	}
	return q
}

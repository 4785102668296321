package tenants

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// largestScrape bounds the metrics of a host, and longestSeries one of their lines.
	largestScrape = 8 << 20
	longestSeries = 2 << 10
	// A flood begins with a wave of so many bytes or requests, and doubles it up to three times.
	waveBytes    = 6 << 20
	waveRequests = 1000
	// noise is the growth of a heap that a wave may cause without being continued.
	noise = 3 << 20
)

var scraper = &http.Client{Transport: browserAt(otherTeamsAddress)}

func fetch(addr, path string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+path, http.NoBody)
	if err != nil {
		return "", err
	}
	head, err := scraper.Do(req)
	if err != nil {
		return "", err
	}
	defer head.Body.Close()
	page, err := io.ReadAll(head.Body)
	if err == nil && head.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s%s answers %s: %s", addr, path, head.Status, page)
	}
	return string(page), err
}

// sumOf adds the series of a metric. part selects a part of a host, unless it is "".
func sumOf(page, metric, part string) (sum float64) {
	for line := range strings.Lines(page) {
		rest, ok := strings.CutPrefix(line, metric)
		if ok && strings.ContainsAny(rest[:1], "{ ") && (part == "" || strings.Contains(rest, `part="`+part+`"`)) {
			number, _ := strconv.ParseFloat(strings.TrimSpace(rest[strings.LastIndexByte(rest, ' '):]), 64)
			sum += number
		}
	}
	return sum
}

// heap is the memory of a broker or a proxy.
type heap struct{ live, charged, ledger float64 }

// excess is the live heap that the ledger does not know.
func (h heap) excess() float64 { return h.live - h.charged }

// margin is the memory that the ledger leaves free. It has three fifths, as docs/operate/limits.md says.
func (h heap) margin() float64 { return h.ledger * 2 / 3 }

// measure returns the heap of a part of a host, and the host's metrics. A server collects its garbage only when
// it has made enough of it, so this scrapes until the scrapes have caused a collection.
func (c *cluster) measure(host, part string) (h heap, page string, err error) {
	const collections = "go_gc_duration_seconds_count"
	prefix := map[string]string{"broker": "rocketmq_go_", "proxy": "rocketmq_proxy_"}[part]
	for first, deadline := -1.0, time.Now().Add(patience); time.Now().Before(deadline); {
		if page, err = fetch(c.addr(host, metricsPort), "/metrics"); err != nil {
			return h, "", err
		}
		h = heap{
			live:    sumOf(page, "go_memstats_heap_alloc_bytes", part),
			charged: sumOf(page, prefix+"memory_used_bytes", part),
			ledger:  sumOf(page, prefix+"memory_size_bytes", part),
		}
		if count := sumOf(page, collections, part); first < 0 {
			first = count
		} else if count > first && h.ledger > 0 {
			return h, page, nil
		}
	}
	return h, page, fmt.Errorf("the %s of %s has not collected its garbage", part, host)
}

// flood repeats a request with new names until it is refused, or the heap grows no faster than the ledger. In the
// latter case the ledger would refuse it in time, which package robust checks for each limit.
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
	before, _, err := r.cluster.measure(host, part)
	for wave := 0; err == nil; wave++ {
		isRefused := r.sendWave(q, 1<<min(wave, 3))
		var after heap
		var page string
		if after, page, err = r.cluster.measure(host, part); err != nil {
			break
		}
		isSound := r.judgeMemory(q, part, after, page)
		if !isSound || isRefused || after.excess()-before.excess() < noise {
			break
		}
		before = after
	}
	if r.judgeLogs(); err != nil && !r.isBroken {
		r.t.Errorf("measure the flood of %v: %v", q, err)
	}
	return []*request{q}
}

func (r *run) judgeMemory(q *request, part string, h heap, page string) (isSound bool) {
	longest := slices.MaxFunc(strings.Split(page, "\n"), func(a, b string) int { return len(a) - len(b) })
	f := &finding{judge: memory, request: q}
	switch {
	case h.excess() > h.margin():
		f.what = fmt.Sprintf("a %s keeps more of %s than it charges", part, q.kind.name)
		f.detail = fmt.Sprintf("%.0f bytes are live, and %.0f of %.0f are charged", h.live, h.charged, h.ledger)
	case len(page) > largestScrape || len(longest) > longestSeries:
		f.what = "a scrape is too large"
		f.detail = fmt.Sprintf("it has %d bytes, and the line %s", len(page), abbreviate(longest))
	default:
		return true
	}
	r.findings.add(f)
	r.isBroken = true // Every later flood would find the same.
	return false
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
				return r.first.enlarge(q, texts)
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
				texts = slices.Insert(texts, d.below(len(texts)+1), v)
			}
		}
	}
	return q, texts
}

// enlarge makes texts as long, and then lists as large, as they can be in a request that is still served.
func (team *firstTeam) enlarge(q *request, texts []*value) *request {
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
		raise(&v.length, 24, 60, 120, 250, 480, 1000, 4000)
	}
	for _, v := range texts {
		if v.length == 4000 {
			raise(&v.length, 16_000)
		}
	}
	for _, v := range q.parts() {
		if v.form == asList || v.form == asBatch {
			raise(&v.repeats, 15, 200)
		}
	}
	return q
}

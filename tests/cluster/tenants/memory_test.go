package tenants

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/limits"
)

const (
	// largestScrape bounds the series of a host that name no topic and no consumer group, which grow
	// with the pairs of a request and a result. longestSeries bounds one line.
	largestScrape = 8 << 20
	longestSeries = 2 << 10
	// The other series may take seriesOfName for each name that exists, and seriesOfPairs for the
	// topics that the consumer groups read.
	seriesOfName, seriesOfPairs = 4 << 10, 6 << 20
	// labelMark is in the new texts of a flood that name no topic and no consumer group, and so must be no labels.
	labelMark = "Zq_"
)

var scraper = &http.Client{Transport: browserAt(otherTeamsAddress)}

func fetch(addr, path string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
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
type heap struct {
	live, charged, ledger float64
	scrape                string // It has the metrics of the whole host.
}

func (h heap) String() string {
	return fmt.Sprintf("%.0f MB live, with %.0f of %.0f MB charged", h.live/1e6, h.charged/1e6, h.ledger/1e6)
}

// excess is the live heap that the ledger does not know.
func (h heap) excess() float64 { return h.live - h.charged }

// margin is the memory that the ledger leaves free. It has three fifths, as docs/operate/limits.md says.
func (h heap) margin() float64 { return h.ledger * 2 / 3 }

// measure returns the heap of a part of a host. A server collects its garbage only when
// it has made enough of it, so this scrapes until the scrapes have caused a collection.
func (c *cluster) measure(host, part string) (h heap, err error) {
	const collections = "go_gc_duration_seconds_count"
	prefix := map[string]string{"broker": "rocketmq_go_", "proxy": "rocketmq_proxy_"}[part]
	for first, deadline := -1.0, time.Now().Add(timeout); time.Now().Before(deadline); {
		page, err := fetch(c.addr(host, metricsPort), "/metrics")
		if err != nil {
			return h, err
		}
		h = heap{
			scrape:  page,
			live:    sumOf(page, "go_memstats_heap_alloc_bytes", part),
			charged: sumOf(page, prefix+"memory_used_bytes", part),
			ledger:  sumOf(page, prefix+"memory_size_bytes", part),
		}
		if count := sumOf(page, collections, part); first < 0 {
			first = count
		} else if count > first && h.ledger > 0 {
			return h, nil
		}
	}
	return h, fmt.Errorf("the %s of %s has not collected its garbage", part, host)
}

// measureAtRest measures again while the heap is too large, because requests may still be under way.
func (c *cluster) measureAtRest(host, part string) (heap, error) {
	h, err := c.measure(host, part)
	for attempt := 0; attempt < 10 && err == nil && h.excess() > h.margin(); attempt++ {
		time.Sleep(time.Second)
		h, err = c.measure(host, part)
	}
	return h, err
}

// chargedEntries returns the most topics and consumer groups that a host's broker can have, by its charges.
func chargedEntries(page string) int {
	for line := range strings.Lines(page) {
		if strings.Contains(line, `limit="topics_and_groups"`) {
			if bytes := sumOf(line, "rocketmq_go_memory_used_bytes", ""); bytes > 0 {
				return int(int64(bytes) / limits.EntryKind.Cost)
			}
		}
	}
	return 0
}

var nameLabel = regexp.MustCompile(`[{,](?:topic|consumer_group)="[^"]+"`)

// checkScrape returns what is too large in a scrape, or "".
func checkScrape(page string) string {
	names := map[string]bool{}
	named := 0
	for line := range strings.Lines(page) {
		if len(line) > longestSeries {
			return "it has the line " + abbreviate(line)
		}
		labels := nameLabel.FindAllString(line, -1)
		for _, label := range labels {
			names[label[1:]] = true
		}
		if labels != nil {
			named += len(line)
		}
	}
	existing := min(len(names), chargedEntries(page))
	if len(page)-named > largestScrape || named > seriesOfPairs+existing*seriesOfName {
		return fmt.Sprintf("it has %d bytes, and %d of them for %d topics and groups", len(page), named, existing)
	}
	return ""
}

func (r *run) judgeMemory(q *request, part string, h heap) (isSound bool) {
	page := h.scrape
	excess := checkScrape(page)
	f := &finding{judge: memory, request: q}
	switch {
	case h.excess() > h.margin():
		f.what = fmt.Sprintf("a %s keeps more of %s than it charges", part, q.kind.name)
		f.detail = "it has " + h.String()
	case excess != "":
		f.what = "a scrape is too large"
		f.detail = excess
	case strings.Contains(page, labelMark):
		start := strings.LastIndexByte(page[:strings.Index(page, labelMark)], '\n') + 1
		f.what, f.detail = "a client's text has become a label", fmt.Sprintf("%.400q", page[start:])
	default:
		return true
	}
	r.findings.add(f)
	r.isBroken = true // Every later flood would find the same.
	return false
}

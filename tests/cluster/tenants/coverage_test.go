package tenants

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
)

// coverage records how far the requests of each kind have got. The zero value is ready for use.
type coverage struct {
	mu       sync.Mutex
	furthest map[string]reply
	results  map[door]*[served + 1]int
	events   map[string]int
}

func (c *coverage) add(r *request, got reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.furthest == nil {
		c.furthest, c.results = map[string]reply{}, map[door]*[served + 1]int{}
	}
	if old, ok := c.furthest[r.kind.name]; !ok || got.result > old.result {
		c.furthest[r.kind.name] = reply{result: got.result, text: got.text}
	}
	if c.results[r.door] == nil {
		c.results[r.door] = new([served + 1]int)
	}
	c.results[r.door][got.result]++
}

func (c *coverage) addEvent(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.events == nil {
		c.events = map[string]int{}
	}
	c.events[name]++
}

// report also fails a search that has never been served at some door, because it has then tested nothing there.
func (c *coverage) report(t *testing.T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, share := range doorShares {
		counts := c.results[share.door]
		if counts == nil || counts[served] == 0 {
			t.Errorf("no request was served at %s", share.door)
			continue
		}
		t.Logf("at %s: %d served, %d declined, %d malformed, %d forbidden, %d unsupported, %d unanswered", share.door,
			counts[served], counts[declined], counts[malformed], counts[forbidden], counts[unsupported],
			counts[unanswered])
	}
	t.Logf("events: %v", c.events)
	var names [served + 1][]string
	for _, name := range slices.Sorted(maps.Keys(c.furthest)) {
		got := c.furthest[name]
		if got.result == malformed || got.result == unanswered {
			t.Logf("never got past its parser: %s: %s", name, got.text)
		}
		names[got.result] = append(names[got.result], name)
	}
	t.Logf("%d kinds were served, and no server supports %d", len(names[served]), len(names[unsupported]))
	t.Logf("understood, but never served: %s", strings.Join(names[declined], ", "))
	t.Logf("always forbidden: %s", strings.Join(names[forbidden], ", "))
}

package meta

import (
	"strconv"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

const (
	// ReserveAttribute names the attribute that holds a topic's retention in hours.
	ReserveAttribute = schema.Reserve
	// maxReserveHours keeps a retention in milliseconds within an int64.
	maxReserveHours = 1 << 32
)

// ReserveHours returns the retention of a topic, which may be nil, or 0 if it has none of its own.
func ReserveHours(t *body.TopicConfig) int64 {
	if t == nil || t.Attributes[ReserveAttribute] == "" || rocketmq.IsCompacted(t.Attributes) {
		return 0
	}
	hours, _ := strconv.ParseInt(t.Attributes[ReserveAttribute], 10, 64) // 0 if malformed.
	return min(max(hours, 0), maxReserveHours)
}

// longestReserve is the result of LongestReserveHours for one version of the topics.
type longestReserve struct {
	version body.DataVersion
	hours   int64
}

// LongestReserveHours returns the longest retention of any topic, or 0.
func (c *Catalog) LongestReserveHours() int64 {
	now := longestReserve{version: c.TopicsVersion()}
	if known := c.longestReserve.Load(); known != nil && known.version == now.version {
		return known.hours
	}
	for _, t := range c.Topics() {
		now.hours = max(now.hours, ReserveHours(t))
	}
	c.longestReserve.Store(&now)
	return now.hours
}

// checkReserve refuses a new retention that the broker would not honour.
func (c *Catalog) checkReserve(old, t *body.TopicConfig) error {
	hours := ReserveHours(t)
	switch {
	case hours == 0 || hours == ReserveHours(old):
		return nil
	case !c.CanHide(t.TopicName):
		return systemConflict(t.TopicName)
	}
	if err := c.deps.AdmitReserve(hours); err != nil { // Tools recognize Java's words.
		return code.New(code.SystemError, "Update topic reserveTime not supported: %v", err)
	}
	return nil
}

// CanHide reports whether a topic's messages can expire early. The broker's own services would lose
// their work with them.
func (c *Catalog) CanHide(name string) bool {
	return !IsInternalTopic(name) && !rocketmq.TopicIs(name, rocketmq.NoSends|rocketmq.Staging)
}

// WithPopRetries returns a topic and those that hold the retries of its POP consumers.
func (c *Catalog) WithPopRetries(name string) []string { return append(c.popRetryTopics(name), name) }

// CommitWhileCurrent stores the changes of those topics whose configuration is still the given one.
// Thus no change outlives the deletion of its topic.
func (c *Catalog) CommitWhileCurrent(term *journal.Term, changes map[*body.TopicConfig][]state.Change) (
	skipped int, _ error,
) {
	var names []Entry
	for t := range changes {
		names = append(names, Entry{Name: t.TopicName})
	}
	defer c.claims.Take(names...)()
	if err := term.Confirm(); err != nil { // A deletion that has timed out may be in the log.
		return 0, err
	}
	var current []state.Change
	for t, list := range changes {
		if c.Topic(t.TopicName) == t {
			current = append(current, list...)
		} else {
			skipped++
		}
	}
	return skipped, term.Commit(current...)
}

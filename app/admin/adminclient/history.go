package adminclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// DefaultHistoryEvents is the number of events that the commands show unless told otherwise.
const DefaultHistoryEvents = 100

// BrokerEvent is an administrative change, with the name of its broker group.
type BrokerEvent struct {
	Broker string `json:"broker"`
	adminext.Event
}

// HistoryGap names a broker group whose events are missing or may be outdated.
type HistoryGap struct {
	Broker string `json:"broker"`
	Reason string `json:"reason"`
}

// History holds the administrative changes of all broker groups.
type History struct {
	Events []BrokerEvent `json:"events"` // The oldest comes first.
	// More is set if the query selects older events too.
	More bool         `json:"more"`
	Gaps []HistoryGap `json:"gaps"`
}

// History asks every broker group for its events, and merges them.
func (c *Client) History(ctx context.Context, q adminext.HistoryQuery) (*History, error) {
	if q.Limit < 1 || q.Limit > adminext.MaxHistoryEvents {
		return nil, fmt.Errorf("the number of history events to list must be 1 to %d, not %d",
			adminext.MaxHistoryEvents, q.Limit)
	}
	roster, err := c.Roster(ctx, c.Cluster)
	if err != nil {
		return nil, err
	}
	brokers := roster.Groups()
	if len(brokers) == 0 {
		return nil, errors.New("no broker is running")
	}
	parts := make([]adminext.History, len(brokers))
	errs := make([]error, len(brokers))
	cluster.Parallel(brokers, func(i int, b Broker) { parts[i], errs[i] = c.historyOf(ctx, b, q) })
	h := mergeHistories(brokers, parts, q.Limit)
	for i, err := range errs {
		if err != nil {
			h.Gaps = append(h.Gaps, HistoryGap{brokers[i].Name, err.Error()})
		}
	}
	return h, nil
}

// historyOf returns what a broker has, also with an error. A group without a master has it from a replica.
func (c *Client) historyOf(ctx context.Context, b Broker, q adminext.HistoryQuery) (h adminext.History, err error) {
	if b.Addr != "" {
		req := request{Code: code.GetHistory, Body: fastjson.Marshal(&q), Timeout: statsTimeout}
		h, err = decodeValue[adminext.History](c.Call(ctx, b.Addr, req))
	}
	switch {
	case Code(err) == code.RequestCodeNotSupported:
		return h, errors.New("the broker is Apache's, and keeps no history of administrative changes")
	case err != nil:
		return h, err
	}
	return h, b.Masterless()
}

// mergeHistories takes the newest events by their times, and keeps the order within each group even
// if its clock has stepped back. It ends where the answer of a group was cut off.
func mergeHistories(brokers []Broker, parts []adminext.History, limit int) *History {
	h := &History{Events: []BrokerEvent{}, Gaps: []HistoryGap{}}
	for !h.More {
		next := -1
		for i, p := range parts {
			if len(p.Events) == 0 {
				h.More = h.More || p.More
			} else if next < 0 || p.Events[0].TimeMs >= parts[next].Events[0].TimeMs {
				next = i
			}
		}
		if next < 0 {
			break
		}
		h.More = h.More || len(h.Events) == limit
		if !h.More {
			h.Events = append(h.Events, BrokerEvent{brokers[next].Name, parts[next].Events[0]})
			parts[next].Events = parts[next].Events[1:]
		}
	}
	slices.Reverse(h.Events)
	return h
}

// Incomplete returns an error that names each broker group with a gap, or nil.
func (h *History) Incomplete() error {
	if len(h.Gaps) == 0 {
		return nil
	}
	return fmt.Errorf("the history of administrative changes could not be read in full, and may lack the changes of %s",
		DescribeGaps(h.Gaps))
}

// Text returns one line for each event, and below it one for each value.
func (h *History) Text(zone *time.Location) string {
	var b strings.Builder
	if h.More {
		b.WriteString("Older changes are left out.\n")
	} else if len(h.Events)+len(h.Gaps) == 0 {
		b.WriteString("No changes were found.\n")
	}
	for _, e := range h.Events {
		subject := word(e.Subject)
		caller := "from " + word(e.Address)
		if e.Topic != "" {
			subject += " in " + word(e.Topic)
		}
		if replica := ChangedReplica(&e.Event); replica != "" {
			subject += " on " + word(replica)
		}
		if e.User != "" {
			caller = "by " + word(e.User) + " " + caller
		}
		fmt.Fprintf(&b, "%s  %s  %s %s %s (%s)\n", time.UnixMilli(e.TimeMs).In(zone).Format(time.RFC3339),
			word(e.Broker), subject, word(string(e.Action)), caller, word(e.Request))
		for _, line := range ChangeLines(&e.Event) {
			fmt.Fprintf(&b, "    %s\n", line)
		}
		if e.Omitted > 0 {
			fmt.Fprintf(&b, "    %d further values were not kept\n", e.Omitted)
		}
		if e.Error != "" {
			fmt.Fprintf(&b, "    the request has failed: %s\n", word(e.Error))
		}
	}
	return b.String()
}

// ChangedReplica returns the address of the replica that an event has changed, or "" if it has
// changed the whole broker group.
func ChangedReplica(e *adminext.Event) string {
	switch e.Request {
	case code.UpdateBrokerConfig.String():
		if len(e.Changes) > 0 && !slices.ContainsFunc(e.Changes, isOfOneReplica) {
			return ""
		}
	case code.SetCommitLogReadMode.String(), code.DeleteExpiredCommitLog.String(), code.SettleSavedFiles.String(),
		code.DismissConflicts.String():
	default:
		return ""
	}
	return e.Replica
}

func isOfOneReplica(c adminext.ValueChange) bool {
	_, isOfGroup := conf.GroupKey(c.Key)
	return !isOfGroup
}

// ChangeLines returns a line for each value of an event. A dash stands for no value.
func ChangeLines(e *adminext.Event) (lines []string) {
	for _, c := range e.Changes {
		switch e.Action {
		case adminext.Created:
			lines = append(lines, word(c.Key)+": "+word(c.New))
		case adminext.Deleted:
			lines = append(lines, word(c.Key)+": "+word(c.Old))
		default:
			lines = append(lines, word(c.Key)+": "+word(c.Old)+" -> "+word(c.New))
		}
	}
	return lines
}

// word quotes a text that could pass for another line, or for the syntax around it.
func word(text string) string {
	quoted := strconv.Quote(text)
	switch {
	case text == "":
		return "-"
	case text == "-" || len(quoted) != len(text)+2 || strings.Contains(text, "->") || text != strings.TrimSpace(text):
		return quoted
	}
	return text
}

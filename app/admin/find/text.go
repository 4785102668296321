package find

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

var meanings = map[adminext.State]string{
	adminext.Undecided:  "its producer has not committed the transaction",
	adminext.RolledBack: "its transaction was rolled back, so no consumer gets it",
	adminext.Discarded:  "its producer never decided the transaction",
	adminext.Recalled:   "it was recalled before it was due, so no consumer gets it",
	adminext.Expired:    "it has expired, or its topic was emptied, compacted or deleted",
	adminext.Moved:      "it was handed to another broker group, which has not reported it",
	adminext.InFlight:   "a consumer has received it and has not acknowledged it",
	adminext.Dead:       "it is a dead letter",
	adminext.Resent:     "it was a dead letter, and was sent again",
	adminext.Dismissed:  "it is a dead letter that an operator has dismissed",
	adminext.Missed:     "the group has not received it",
	adminext.Consumed:   "the group's offset is past it",
}

var reasons = map[adminext.Reason]string{
	adminext.Offline:       "no consumer of the group is online",
	adminext.Unsubscribed:  "the group does not subscribe to it",
	adminext.Broadcast:     "the group broadcasts, so only each consumer knows",
	adminext.FilterChanged: "the group's offset is past it, but its filter has changed, varies or is not known",
	adminext.Reset:         "an offset reset has moved the group past it",
	adminext.StartedLater:  "the group began to consume after it",
	adminext.NotStarted:    "the group is new, so with startNewGroupsAtEnd its consumers may begin after it",
	adminext.QueueFull:     "its queue delivers no further keys, because too many messages wait for earlier ones",
	adminext.Retention:     "it had expired when the group's offset reached it",
	adminext.RemovedQueue:  "it has expired in a queue that its topic no longer lists",
	adminext.Damaged:       "no replica had an intact copy of it",
	adminext.MemberFilter:  "a member whose filter excludes it has passed it, although another member wants it",
	adminext.Seek:          "a client has set the group's offset past it",
	adminext.NoRetries:     "it has failed, and the group has no retry queues",
	adminext.MaybeSkipped:  "the group has skipped some messages around it, and no longer knows which",
	adminext.LiteExpired:   "its lite topic has expired, and the group's offset with it",
	adminext.NoIndex:       "the index may lack later copies of it",
	adminext.Changing:      "its state is changing; search again",
	adminext.NoOriginal:    "only a retry or a dead letter of it was found",
	adminext.OffsetPassed:  "the group's offset is past it, so it was consumed, filtered or returned for a retry",
	adminext.NoStates:      "this broker does not tell which consumer groups have consumed it",
}

var causes = map[adminext.Cause]string{
	adminext.TooMany:     "has more matches than it lists; give a topic or a time range",
	adminext.TooSlow:     "has run out of time; give a topic or a time range",
	adminext.IndexOff:    "indexes no keys, because messageIndexEnable is false",
	adminext.Unreadable:  "cannot read a part of its index or its log",
	adminext.NotMaster:   "has no master that answers, so its states may be old",
	adminext.Unreachable: "was not searched",
	adminext.Unsupported: "runs a release that finds only stored messages of a named topic",
	adminext.LongTrace:   "lists only its newest trace messages of an id",
}

// describe returns a text of a table, or the name that a later release has given.
func describe[K ~string](texts map[K]string, key K) string {
	return cmp.Or(texts[key], printable.Name(string(key)))
}

// DescribeGap says what a broker group has left out of a search.
func DescribeGap(g adminext.Gap) string {
	return sentence(printable.Name(g.Broker)+" "+describe(causes, g.Cause), ": ", printable.Name(g.Detail))
}

// DescribeReach says how far back a search has come, or returns "" if its gap does not tell.
func DescribeReach(g adminext.Gap, zone *time.Location) string {
	if g.ReachedMs == 0 {
		return ""
	}
	return "Searched back to " + printer{zone}.time(g.ReachedMs)
}

// sentence joins those of two parts that are not empty.
func sentence(first, separator, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + separator + second
}

func count(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

type printer struct{ zone *time.Location }

func (p printer) time(ms int64) string { return time.UnixMilli(ms).In(p.zone).Format(time.RFC3339) }

// WriteText prints the matches, with times in a zone, and then the traces and the gaps.
func (r *Report) WriteText(w io.Writer, zone *time.Location) error {
	var out strings.Builder
	for i := range r.Matches {
		if i > 0 {
			out.WriteString("\n")
		}
		printer{zone}.match(&out, &r.Matches[i])
	}
	for _, t := range r.Traces {
		if out.Len() > 0 {
			out.WriteString("\n")
		}
		printer{zone}.trace(&out, t)
	}
	if out.Len() > 0 && len(r.Gaps) > 0 {
		out.WriteString("\n")
	}
	for _, g := range r.Gaps {
		fmt.Fprintf(&out, "Incomplete: %s.\n", sentence(DescribeGap(g), ". ", DescribeReach(g, zone)))
	}
	_, err := io.WriteString(w, out.String())
	return err
}

func (p printer) match(out *strings.Builder, m *Match) {
	fmt.Fprintf(out, "%s in %s", printable.Name(m.ID), printable.Name(m.Topic))
	if m.Keys != "" {
		fmt.Fprintf(out, ", keys %s", printable.Name(m.Keys))
	}
	if m.Tag != "" {
		fmt.Fprintf(out, ", tag %s", printable.Name(m.Tag))
	}
	fmt.Fprintf(out, "\n  %s\n", p.state(m))
	var table printable.Table
	for _, g := range m.Groups {
		table.Add("    "+printable.Name(g.Group), printable.Name(string(g.State)), p.group(g))
	}
	out.WriteString(table.String())
	if m.MoreGroups > 0 {
		fmt.Fprintf(out, "    and %s; name one to see its state\n", count(int64(m.MoreGroups), "more consumer group"))
	}
}

func (p printer) state(m *Match) string {
	where := fmt.Sprintf("%s on %s", p.time(m.StoredMs), printable.Name(m.Broker))
	meaning := meanings[m.State]
	switch m.State {
	case adminext.Stored:
		if len(m.Groups) == 0 && m.Reason == "" {
			meaning = "no consumer group that you may see reads the topic"
		}
		return sentence(fmt.Sprintf("stored at %s, queue %d, offset %d", where, m.QueueID, m.Offset), ": ",
			meaning+describe(reasons, m.Reason))
	case adminext.Waiting:
		return fmt.Sprintf("waiting until %s (stored at %s)", p.time(m.DueMs), where)
	case adminext.Undecided, adminext.Discarded:
		meaning += fmt.Sprintf("; the producer group %s has had %s",
			printable.Name(m.ProducerGroup), count(m.Checks, "check"))
	}
	return fmt.Sprintf("%s: %s (stored at %s)",
		printable.Name(string(m.State)), sentence(meaning, "; ", describe(reasons, m.Reason)), where)
}

func (p printer) group(g GroupState) string {
	text := meanings[g.State]
	switch g.State {
	case adminext.Stored:
		text = "the group has not received it yet"
		if g.Behind != nil {
			text = fmt.Sprint("it waits for the message at offset ", *g.Behind, ", which has the same sharding key")
		}
	case adminext.Filtered:
		text = "the filter " + strconv.Quote(g.Filter) + " excludes it"
		if g.FilterError != "" {
			text += ", because it cannot be evaluated: " + printable.Name(g.FilterError)
		}
	case adminext.Retried:
		if text = "its next attempt is due"; g.UntilMs != 0 {
			text += " at " + p.time(g.UntilMs)
		}
	case adminext.InFlight:
		if g.UntilMs != 0 {
			text += ", and has until " + p.time(g.UntilMs)
		}
	case adminext.Dead:
		if g.Copy != nil {
			text += " since " + p.time(g.Copy.StoredMs)
		}
	}
	if g.Retries > 0 {
		text = sentence(text, ", ", "after "+count(g.Retries, "failed attempt"))
	}
	if g.WasDead && g.State != adminext.Resent {
		text = sentence(text, "; ", "it was resent from the dead letters")
	}
	return sentence(text, "; ", describe(reasons, g.Reason))
}

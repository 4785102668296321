package console

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/find"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// maxAlikeGroups is the number of groups in the same state above which they share a row.
const maxAlikeGroups = 3

// states has the badge and the meaning of each state of a message.
var states = map[adminext.State]struct {
	tone          tone
	name, meaning label
}{
	adminext.Waiting:    {caution, "Waiting", ""},
	adminext.Undecided:  {caution, "Undecided", "Its producer has not committed the transaction."},
	adminext.RolledBack: {bad, "Rolled back", "Its transaction was rolled back, so no consumer gets it."},
	adminext.Discarded:  {bad, "Discarded", "Its producer never decided the transaction, so no consumer gets it."},
	adminext.Recalled:   {neutral, "Recalled", "It was recalled before it was due, so no consumer gets it."},
	adminext.Expired:    {bad, "Expired", "It has expired, or its topic was emptied, compacted or deleted."},
	adminext.Stored:     {neutral, "Stored", ""},
	adminext.Moved:      {neutral, "Moved", "It was handed to another broker group, which has not reported it."},
	adminext.Unknown:    {neutral, "Unknown", ""},
	adminext.InFlight:   {caution, "In flight", "A consumer has received it and has not acknowledged it."},
	adminext.Retried:    {caution, "Retried", "It waits for its next attempt."},
	adminext.Dead:       {bad, "Dead", "It is a dead letter that is still to do."},
	adminext.Resent:     {neutral, "Resent", "It was a dead letter, and was sent again."},
	adminext.Dismissed:  {neutral, "Dismissed", "It is a dead letter that an operator has dismissed."},
	adminext.Filtered:   {neutral, "Filtered out", ""},
	adminext.Skipped:    {caution, "Passed over", "The consumer group's offset has moved past it without a delivery."},
	adminext.Missed:     {bad, "Missed", "The consumer group has not received it."},
	adminext.Consumed:   {good, "Consumed", "The consumer group's offset is past it."},
}

var stateReasons = map[adminext.Reason]label{
	adminext.Offline:       "The consumer group has no consumer online.",
	adminext.Unsubscribed:  "The consumer group does not subscribe to it.",
	adminext.Broadcast:     "The consumer group broadcasts, so only each consumer knows.",
	adminext.FilterChanged: "The consumer group's offset is past it, but its filter has changed since or is not known.",
	adminext.LiteExpired:   "Its lite topic has expired, and the consumer group's offset with it.",
	adminext.Reset:         "An offset reset has passed it.",
	adminext.StartedLater:  "The consumer group began after it.",
	adminext.NotStarted:    "The consumer group is new, so with startNewGroupsAtEnd its consumers may begin after it.",
	adminext.QueueFull:     "Its queue delivers no further keys, because too many messages wait for earlier ones.",
	adminext.Retention:     "It had expired when the consumer group's offset reached it.",
	adminext.RemovedQueue:  "It has expired in a queue that its topic no longer lists.",
	adminext.Damaged:       "No replica had an intact copy of it.",
	adminext.MemberFilter:  "A member whose filter excludes it has passed it, although another member wants it.",
	adminext.Seek:          "A client has set the consumer group's offset past it.",
	adminext.NoRetries:     "It has failed, and the consumer group has no retry queues.",
	adminext.MaybeSkipped:  "The consumer group has skipped some messages around it, and no longer knows which.",
	adminext.NoIndex:       "The index may lack later copies of it.",
	adminext.Changing:      "Its state is changing. Search again.",
	adminext.NoOriginal:    "Only a retry or a dead letter of it was found.",
	adminext.OffsetPassed:  "The consumer group's offset is past it: it was consumed, filtered or sent back to retry.",
	adminext.NoStates:      "This broker does not tell which consumer groups have consumed it.",
}

var gapCauses = map[adminext.Cause]label{
	adminext.TooMany:     "There are more matches than it lists. Give a topic or a time range.",
	adminext.TooSlow:     "It has run out of time. Give a topic or a time range.",
	adminext.IndexOff:    "It indexes no keys, because messageIndexEnable is false.",
	adminext.Unreadable:  "It cannot read a part of its index or its log.",
	adminext.NotMaster:   "No master answers, so its states may be old.",
	adminext.Unreachable: "It was not searched.",
	adminext.Unsupported: "Its release finds only stored messages of a named topic.",
	adminext.LongTrace:   "It lists only its newest trace messages of an id.",
}

// stateBadge shows the state of a later release by its name.
func stateBadge(state adminext.State) cell {
	if known, ok := states[state]; ok {
		return badge(known.tone, known.name)
	}
	return cell{Text: string(state), Tone: neutral}
}

// join joins sentences, which may be empty. Chinese has no spaces between them.
func (p *page) join(sentences ...string) string {
	if p.Lang == "zh" {
		return strings.Join(sentences, "")
	}
	return strings.Join(slices.DeleteFunc(sentences, func(s string) bool { return s == "" }), " ")
}

func (p *page) reason(r adminext.Reason) string { return cmp.Or(p.T(stateReasons[r]), string(r)) }

const findNote = "Only the key or ID is needed. It also finds timer messages, transactions, retries and dead letters."

func findMessages(r *request) error {
	r.Title = r.T("Find a message")
	r.add(block{Form: r.withRange(getForm("Search",
		r.textField("Key or message ID", "q").required(), r.topicField("topic"), r.groupField("group")))})
	from, before := r.timeRange()
	query := find.Query{Key: r.text("q"), Topic: r.text("topic"), Group: r.text("group"), BeginMs: from}
	if before != adminclient.Latest {
		query.EndMs = max(before-1, 1)
	}
	if query.Key == "" || r.invalid != nil {
		r.Blocks[0].Note = findNote
		return r.invalid
	}
	options := find.Options{From: map[string]int64{}}
	if text := r.text("resume"); text != "" && json.Unmarshal([]byte(text), &options.From) != nil {
		return r.errorf("The position in this link is damaged. Search again.")
	}
	report, err := options.Search(r.ctx, r.admin, query)
	if err != nil {
		return err
	}
	rest := map[string]int64{}
	for _, g := range report.Gaps {
		cause := cmp.Or(r.T(gapCauses[g.Cause]), string(g.Cause))
		if g.ReachedMs != 0 {
			cause = r.join(cause, r.T("It was searched back to %s.", r.formatTime(g.ReachedMs)))
		}
		at, asked := options.From[g.Broker]
		if mustRepeat := asked && g.Cause == adminext.Unreachable; g.Resume != 0 || mustRepeat {
			rest[g.Broker] = cmp.Or(g.Resume, rest[g.Broker], at)
		}
		r.notify(caution, "The search is incomplete.", r.join(g.Broker+": "+cause, r.sentence(g.Detail)))
	}
	pager := &table{Empty: "No message has this key or ID. It may have expired, or its send may have failed."}
	if len(report.Gaps) > 0 {
		pager.Empty = "No match in what could be searched."
	} else if len(options.From) > 0 {
		pager.Empty = "No older message has this key or ID."
	}
	if len(rest) > 0 {
		text, _ := json.Marshal(rest) // A map of numbers does not fail.
		pager.Links = []cell{action("Continue the search", r.hrefWith("resume", string(text), "page", ""))}
	}
	for _, m := range paged(r, pager, "page", report.Matches) {
		b := r.matchBlock(&m)
		b.Heading = abbreviate(cmp.Or(m.Keys, m.ID))
		b.Actions = []cell{action("Open message", messageURL(m.Broker, m.StoredIn, m.Position))}
		b.Facts = append(b.Facts, fact{"Topic", topicLink(m.Topic)}, fact{"Tag", cmp.Or(abbreviate(m.Tag), "–")},
			fact{"Time", timeCell(m.StoredMs)}, fact{"Broker", m.Broker}, fact{"Message ID", abbreviate(m.ID)})
		r.add(b)
	}
	if len(report.Matches) == 0 {
		byContent := href("/messages", "topic", query.Topic, "text", query.Key)
		pager.Links = append(pager.Links, action("Search by content", byContent))
		r.add(block{Table: pager})
	} else if pager.Range != "" {
		pager.Empty = "The other matches are on other pages."
		r.add(block{Table: pager})
	} else if len(rest) > 0 {
		pager.Empty = "The search is incomplete."
		r.add(block{Table: pager})
	}
	return nil
}

// addState says where a stored message is, in each consumer group.
func (r *request) addState(m *adminclient.Message) {
	b := block{Facts: []fact{{"State", unknownCell()}}}
	match, err := find.Explain(r.ctx, r.admin, m)
	r.warn(err)
	if err == nil {
		b = r.matchBlock(match)
	}
	b.Heading = r.T("Where it is")
	if b.Table != nil && match.State == adminext.Stored {
		b.Facts = nil // The groups' states say more.
		if len(b.Table.Rows) < len(match.Groups) || match.MoreGroups > 0 {
			b.Form = r.redeliverForm(match)
		}
	}
	r.add(b)
}

func (p *page) matchBlock(m *find.Match) block {
	b := block{Facts: []fact{{"State", stateBadge(m.State)}}}
	meaning := p.T(states[m.State].meaning)
	switch {
	case m.State == adminext.Waiting:
		meaning = p.T("It is a timer or delayed message, and no consumer gets it before %s.", p.formatTime(m.DueMs))
	case m.State == adminext.Undecided || m.State == adminext.Discarded:
		b.Facts = append(b.Facts, fact{"Producer", m.ProducerGroup}, fact{"Checks", m.Checks})
	case m.State == adminext.Stored && len(m.Groups) == 0 && m.Reason == "":
		meaning = p.T("No consumer group that you may see reads the topic.")
	}
	b.Question = p.join(meaning, p.reason(m.Reason))
	if len(m.Groups) > 0 {
		b.Table = p.groupStates(m)
	}
	if slices.ContainsFunc(m.Groups, func(g find.GroupState) bool { return g.Retries > 0 }) {
		b.Note = "Only the consumer's log has its error. The message's trace shows which client has failed, and when."
	}
	return b
}

// groupStates has a row for each group, except that many groups in the same state share one.
func (p *page) groupStates(m *find.Match) *table {
	t := newTable("Consumer group", "State", "Explanation", "", "")
	for groups := m.Groups; len(groups) > 0; {
		g := groups[0]
		names := []string{}
		state := stateBadge(g.State)
		text := p.explainGroup(g)
		for _, other := range groups {
			if other.State != g.State || other.Copy != nil || p.explainGroup(other) != text {
				break
			}
			names = append(names, other.Group)
		}
		if g.State == adminext.Stored {
			state = badge(caution, "Not consumed yet")
		}
		explanation := cell{Text: text, Style: "prose wide"}
		if len(names) > maxAlikeGroups {
			list := p.T("%d consumer groups: %s", len(names), abbreviate(strings.Join(names, ", ")))
			t.add(prose(list), state, explanation, "", "")
			groups = groups[len(names):]
			continue
		}
		t.add(groupLink(g.Group), state, explanation, copyAction(g), redeliverButton(m, g))
		groups = groups[1:]
	}
	if m.MoreGroups > 0 {
		t.add(p.T("Further consumer groups: %d. Name one in the search to see its state.", m.MoreGroups))
	}
	return t
}

func (p *page) explainGroup(g find.GroupState) string {
	parts := []string{p.T(states[g.State].meaning)}
	switch {
	case g.State == adminext.Stored && g.Behind != nil:
		parts[0] = p.T("It waits for the message at offset %d, which has the same sharding key.", *g.Behind)
	case g.State == adminext.Stored:
		parts[0] = p.T("The consumer group has not received it yet.")
	case g.State == adminext.Filtered && g.FilterError != "":
		cause := p.sentence(g.FilterError)
		parts[0] = p.T("The filter %s cannot be evaluated: %s.", "“"+abbreviate(g.Filter)+"”", cause)
	case g.State == adminext.Filtered:
		parts[0] = p.T("The filter %s excludes it.", "“"+abbreviate(g.Filter)+"”")
	case g.State == adminext.Retried && g.UntilMs != 0:
		parts[0] = p.T("Its next attempt is due at %s.", p.formatTime(g.UntilMs))
	case g.State == adminext.InFlight && g.UntilMs != 0:
		parts = append(parts, p.T("Its lease ends at %s.", p.formatTime(g.UntilMs)))
	}
	if g.Retries > 0 {
		parts = append(parts, p.T("Failed attempts: %d.", g.Retries))
	}
	if g.WasDead && g.State != adminext.Resent {
		parts = append(parts, p.T("It was resent from the dead letters."))
	}
	return p.join(append(parts, p.reason(g.Reason))...)
}

// copyAction leads to a group's dead letter, where it can be resent, or else to its last retry.
func copyAction(g find.GroupState) cell {
	switch c := g.Copy; {
	case c == nil:
		return cell{}
	case g.State == adminext.Dead || g.State == adminext.Dismissed:
		return action("Dead letter", href("/dead/group", "group", g.Group, "show", "all", "broker", c.Broker,
			"queue", c.QueueID, "offset", c.Offset))
	default:
		return action("Last copy", messageURL(c.Broker, c.StoredIn, c.Position))
	}
}

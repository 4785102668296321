package verdict

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/testkit/check"
)

const (
	minute = 60_000
	now    = 1000 * minute
)

// facts is a service that has run for hours. It has consumed 10 of 40 messages, and pulled 20. The message at
// offset n is 40-n minutes old.
type facts struct {
	*Group
	*Topic
	*kind.Position
	then Mark
}

type change = func(*facts)

func judge(changes ...change) string {
	g := &Group{Run: session.Run{Online: true, SinceMs: 1, UntilMs: now}, NowMs: now, Attributes: map[string]string{}}
	g.Topics = []Topic{{Positions: []kind.Position{{Started: true, Committed: 10, Pulled: 20, End: 40}}}}
	f := &facts{g, &g.Topics[0], &g.Topics[0].Positions[0], Mark{10, 30, 5 * minute}}
	g.AgeMs = func(p *kind.Position, offset int64) int64 { return (p.End - offset) * minute }
	g.Earlier = func(string, int32) (Mark, bool) { return f.then, true }
	g.ResetMs = func(string) int64 { return 0 }
	for _, c := range changes {
		c(f)
	}
	v := Judge(g)
	var parts []string
	add := func(name, alert string, n int64) {
		if n > 0 && v.Raises(alert) {
			parts = append(parts, fmt.Sprint(name, " ", min(n, 999)))
		}
	}
	figures := v.Topics[0]
	add("overdue", adminext.ConsumerLagging, figures.OverdueMs/minute)
	add("expiring", adminext.MessagesExpiring, figures.ExpiringMs/minute)
	add("unread", adminext.QueuesUnread, figures.Unread)
	add("missed", adminext.MessagesMissed, int64(len(figures.Missed)))
	add("quiet lag", "", figures.QuietLag)
	add("quiet miss", "", figures.QuietMisses)
	return strings.TrimSpace(strings.Join(parts, ", ") + " " + v.Exempt)
}

func set(attribute, value string) change { return func(f *facts) { f.Attributes[attribute] = value } }

func was(due, behind int64) change { return func(f *facts) { f.then.Due, f.then.Behind = due, behind } }

func missed(reason adminext.Reason) change {
	return func(f *facts) { f.Misses = []adminext.Miss{{Reason: reason, Count: 1}} }
}

// ran makes the group offline. Its arguments are minutes before now.
func ran(since, until int64) change {
	return func(f *facts) { f.Online, f.SinceMs, f.UntilMs = false, now-since*minute, now-until*minute }
}

func received(committed, owed int64) change {
	return func(f *facts) { f.Committed, f.Owed = committed, owed }
}

func leased(askedBelow int64) change {
	return func(f *facts) { f.Pops, f.Leased, f.OldestLease, f.Popped, f.AskedBelow = true, 30, 10, 40, askedBelow }
}

func TestJudge(t *testing.T) {
	var (
		unpulled     = func(f *facts) { f.Pulled = -1 }
		young        = func(f *facts) { f.SinceMs = now - 2*minute }
		automatic    = func(f *facts) { f.Automatic = true }
		single       = func(f *facts) { f.Single = true }
		unsubscribed = func(f *facts) { f.Unsubscribed = true }
		assigned     = func(f *facts) { f.Assigned = true }
		separate     = func(f *facts) { f.Separate = true }
		unknownAge   = func(f *facts) { f.AgeMs = func(*kind.Position, int64) int64 { return UnknownAge } }
		expired      = missed(adminext.Retention)
		dropped      = missed(adminext.Unsubscribed)
		long, brief  = ran(500, 31), ran(35, 31)
	)
	const late, rests = "overdue 30, expiring 30", "expiring 30, quiet lag 30"
	const unread = late + ", unread 30"
	for name, c := range map[string][2]string{
		"keeps up":             {judge(func(f *facts) { f.Committed = 40 }), ""},
		"stuck":                {judge(), late},
		"unknown age":          {judge(unknownAge, was(0, 99)), "overdue 999, expiring 999"},
		"too slow":             {judge(was(8, 27)), late},
		"lag shrinks":          {judge(was(8, 32)), "expiring 30"},
		"age falls too":        {judge(was(0, 35)), ""},
		"expiry shrinks it":    {judge(was(0, 35), func(f *facts) { f.Min = 10 }), late},
		"gained, and died":     {judge(was(0, 35), long), late},
		"has just started":     {judge(unpulled, func(f *facts) { f.SinceMs = now - 2*minute }), "expiring 30"},
		"was just reset":       {judge(func(f *facts) { f.ResetMs = func(string) int64 { return now } }), ""},
		"overtaken by expiry":  {judge(was(5, 30), func(f *facts) { f.Min, f.Pulled = 10, 9 }), late},
		"nobody pulls":         {judge(unpulled), unread},
		"between two pulls":    {judge(unpulled, was(8, 27)), late},
		"nobody pops":          {judge(unpulled, func(f *facts) { f.Pops = true }), late},
		"owed only new ones":   {judge(unpulled, func(f *facts) { f.Started, f.Owed = false, 40 }), ""},
		"reads ahead":          {judge(func(f *facts) { f.ReadsAhead, f.Pulled = true, 40 }), ""},
		"has asked for time":   {judge(leased(40)), "expiring 30"},
		"has not asked":        {judge(leased(0)), late},
		"offline":              {judge(long), late},
		"ran briefly":          {judge(brief), late},
		"a declared job":       {judge(brief, set("alerts.lagging", "false")), rests},
		"must always run":      {judge(brief, automatic, single, set("lag.alerts", "true")), late},
		"must never lag":       {judge(brief, automatic, single, set("alerts.lagging", "TRUE")), "overdue 30"},
		"offsets elsewhere":    {judge(long, received(0, 40)), ""},
		"elsewhere and late":   {judge(long, received(0, 10)), late},
		"has only fetched":     {judge(long, received(10, 40)), late},
		"stuck at its first":   {judge(received(0, 40), was(0, 40)), "overdue 40, expiring 40"},
		"new and online":       {judge(automatic, single, young), "expiring 30"},
		"thrown away":          {judge(brief, automatic, single, expired), "quiet lag 30, quiet miss 1 thrown-away"},
		"automatic for long":   {judge(long, automatic, single, expired), late + ", missed 1"},
		"automatic, many runs": {judge(brief, automatic), late},
		"defined, one run":     {judge(brief, single), late},
		"dropped topic":        {judge(unsubscribed, dropped), "quiet lag 30, quiet miss 1"},
		"dropped, and said so": {judge(unsubscribed, set("alerts.unread", "false")), ""},
		"must drop none":       {judge(unsubscribed, dropped, set("alerts.unread", "true")), unread + ", missed 1"},
		"other application":    {judge(unsubscribed, dropped, separate), unread + ", missed 1"},
		"declines that":        {judge(unsubscribed, separate, set("alerts.unread", "false")), late},
		"chooses its queues":   {judge(unsubscribed, assigned), "quiet lag 30"},
		"must choose all":      {judge(unsubscribed, assigned, set("lag.alerts", "true")), unread},
		"declines lag":         {judge(expired, set("alerts.lagging", "false")), "expiring 30, missed 1"},
		"declines misses":      {judge(expired, set("alerts.missed", "false")), late + ", quiet miss 1"},
		"declines all":         {judge(expired, set("lag.alerts", "false")), "quiet miss 1 attribute"},
		"all but misses":       {judge(expired, set("lag.alerts", "false"), set("alerts.missed", "true")), "missed 1"},
		"was reset":            {judge(missed(adminext.Reset), set("lag.alerts", "false")), "attribute"},
	} {
		if c[0] != c[1] {
			t.Errorf("%s: got %q, want %q", name, c[0], c[1])
		}
	}
}

func TestEachAlertIsDeclinedByItself(t *testing.T) {
	for _, r := range alertrule.Declinable {
		_, isKnown := schema.GroupAttributes[r.Attribute]
		v := Judge(&Group{Attributes: map[string]string{r.Attribute: "false"}})
		check.Equal(t, r.Attribute, fmt.Sprint(isKnown, v.Declined, v.Exempt), "true ["+r.Name+"]")
	}
}

func TestDeadLettersExpireAloudUnlessTheirAlertIsDeclined(t *testing.T) {
	for attribute, want := range map[string]string{"": "7 1 0", "false": "0 0 6"} {
		v := Judge(&Group{
			Attributes: map[string]string{schema.AlertsDeadLetters: attribute},
			Letters:    []kind.Position{{Owed: 3}, {Owed: 8}},
			AgeMs:      func(_ *kind.Position, offset int64) int64 { return 10 - offset },
			Topics:     []Topic{{Misses: []adminext.Miss{{Group: "g", Topic: "%DLQ%g", Count: 6}}}},
		})
		check.Equal(t, attribute, fmt.Sprint(v.LettersMs, len(v.Topics[0].Missed), v.Topics[0].QuietMisses), want)
	}
}

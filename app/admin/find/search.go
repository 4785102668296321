package find

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// surveyTime bounds the delay that a silent server adds to the search for stopped groups.
const surveyTime = time.Second

// maxClockSkew is how much older than its message a retry on another broker group may seem.
const maxClockSkew = time.Minute

// Search returns the messages that match a query. A broker group that fails is a gap of the report.
// Search fails if the query is refused, or if no name server lists a broker.
func Search(ctx context.Context, c *adminclient.Client, q Query) (*Report, error) {
	return Options{}.Search(ctx, c, q)
}

// Options say which part of a large store is searched. By default each broker searches for 3 s.
type Options struct {
	// From, unless it is empty, names the broker groups to search, each with the Resume of its gap.
	From map[string]int64
	// All goes on to the end of the store.
	All bool
	// Show, unless it is nil, gets the new matches of each round, and the gaps at which the next one will resume.
	Show func(matches []Match, rest []adminext.Gap) error
}

// Search is like the function Search.
func (o Options) Search(ctx context.Context, c *adminclient.Client, q Query) (*Report, error) {
	q.Key = strings.TrimSpace(q.Key)
	if q.Key == "" {
		return nil, errors.New("the key or id to search for is empty")
	}
	groups, err := brokerGroups(ctx, c)
	if err != nil {
		return nil, err
	}
	report, err := o.askInRounds(ctx, c, groups, q)
	if err != nil {
		return nil, err
	}
	report.Matches = join(report.Matches)
	report.Gaps = append(report.Gaps, absentGroups(ctx, c)...)
	if q.Topic != "" && len(report.Matches)+len(report.Gaps) == 0 {
		if _, err := c.Route(ctx, q.Topic); adminclient.Code(err) == code.TopicNotExist {
			return nil, err
		}
	}
	return report, ctx.Err()
}

// askInRounds asks each group again from where it has stopped.
func (o Options) askInRounds(
	ctx context.Context, c *adminclient.Client, groups [][]adminclient.Broker, q Query,
) (*Report, error) {
	var roundsMs []int64
	if o.Show != nil {
		roundsMs = []int64{100, 300, 600, 1000, 1000} // The first matches are shown early.
	}
	report := &Report{Gaps: []adminext.Gap{}}
	known := map[adminext.Place]bool{}
	for {
		q.WithinMs = 0
		if len(roundsMs) > 0 {
			q.WithinMs = roundsMs[0]
			roundsMs = roundsMs[1:]
		}
		round, err := askAll(ctx, c, groups, q, o.From)
		if err != nil {
			return nil, err
		}
		if err := addCopies(ctx, c, groups, q, round, len(o.From) > 0); err != nil {
			return nil, err
		}
		fresh := slices.DeleteFunc(join(round.Matches), func(m Match) bool { return known[m.Place] })
		for _, m := range fresh {
			known[m.Place] = true
		}
		report.Matches = append(report.Matches, fresh...)
		o.From = map[string]int64{}
		var rest []adminext.Gap
		for _, g := range round.Gaps {
			hasRoundLeft := g.Cause == adminext.TooSlow && len(roundsMs) > 0
			if goesOn := o.All || hasRoundLeft; g.Resume != 0 && goesOn {
				o.From[g.Broker] = g.Resume
				rest = append(rest, g)
			} else if !slices.Contains(report.Gaps, g) {
				report.Gaps = append(report.Gaps, g)
			}
		}
		if o.Show != nil {
			err = o.Show(fresh, rest)
		}
		if err != nil || len(rest) == 0 {
			return report, err
		}
	}
}

// absentGroups returns the groups whose brokers have all stopped. They can have a match, or a dead
// letter of one.
func absentGroups(ctx context.Context, c *adminclient.Client) (gaps []adminext.Gap) {
	brief, cancel := context.WithTimeout(ctx, surveyTime)
	defer cancel()
	surveyed, _ := c.SurveyGroups(brief)          // Without it, the name servers' memory has to do.
	missing, _ := c.MissingMasters(ctx, surveyed) // A name server has answered just before.
	for _, b := range missing {
		if b.Addr == "" { // A replica that answers reports its own gap.
			detail := b.Masterless().Error()
			gaps = append(gaps, adminext.Gap{Broker: b.Name, Cause: adminext.Unreachable, Detail: detail})
		}
	}
	return gaps
}

// Explain returns the state of the message that a stored record is, or is a copy of.
func Explain(ctx context.Context, c *adminclient.Client, m *adminclient.Message) (*Match, error) {
	report, err := Search(ctx, c, Query{Key: m.OffsetID()})
	needsTopic := func(g adminext.Gap) bool { return g.Cause == adminext.Unsupported && g.Broker == m.Broker.Name }
	if err == nil && slices.ContainsFunc(report.Gaps, needsTopic) {
		report, err = Search(ctx, c, Query{Key: m.OffsetID(), Topic: m.Topic()})
	}
	if err != nil {
		return nil, err
	}
	position := m.Record.PhyOffset()
	for _, fits := range []func(Match) bool{
		func(x Match) bool { return x.Broker == m.Broker.Name && x.Position == position },
		func(x Match) bool {
			return slices.ContainsFunc(x.Groups, func(g GroupState) bool {
				return g.Copy != nil && g.Copy.Position == position
			})
		},
		func(x Match) bool { return x.ID == m.ID() || x.Broker == m.Broker.Name },
	} {
		if i := slices.IndexFunc(report.Matches, fits); i >= 0 {
			return &report.Matches[i], nil
		}
	}
	if len(report.Gaps) > 0 {
		return nil, errors.New(DescribeGap(report.Gaps[0]))
	}
	return nil, errors.New("the broker no longer has the message")
}

// brokerGroups returns the brokers of each name, the master first.
func brokerGroups(ctx context.Context, c *adminclient.Client) (groups [][]adminclient.Broker, _ error) {
	brokers, err := c.Brokers(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, b := range adminclient.WithoutStandbys(brokers) {
		if last := len(groups) - 1; last >= 0 && groups[last][0].Name == b.Name {
			groups[last] = append(groups[last], b)
		} else {
			groups = append(groups, []adminclient.Broker{b})
		}
	}
	return groups, nil
}

// askAll fails only if every group refuses the query. from is as in Options.
func askAll(
	ctx context.Context, c *adminclient.Client, groups [][]adminclient.Broker, q Query, from map[string]int64,
) (*Report, error) {
	results := make([]*adminext.FindResult, len(groups))
	failures := make([]error, len(groups))
	cluster.Parallel(groups, func(i int, replicas []adminclient.Broker) {
		results[i] = &adminext.FindResult{}
		if resume, named := from[replicas[0].Name]; named || len(from) == 0 {
			resumed := q
			resumed.Resume = resume
			results[i], failures[i] = ask(ctx, c, replicas, resumed)
		}
	})
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(failures, func(err error) bool { return !isRefusal(err) }) {
		return nil, failures[0]
	}
	report := &Report{Matches: []Match{}, Gaps: []adminext.Gap{}}
	for i, result := range results {
		name := groups[i][0].Name
		if failures[i] != nil {
			gap := adminext.Gap{Cause: adminext.Unreachable, Detail: failures[i].Error()}
			result = &adminext.FindResult{Gaps: []adminext.Gap{gap}}
		}
		for _, m := range result.Matches {
			m.Broker = name
			for _, g := range m.Groups {
				if g.Copy != nil {
					g.Copy.Broker = name
				}
			}
			report.Matches = append(report.Matches, m)
		}
		for _, g := range result.Gaps {
			g.Broker = name
			report.Gaps = append(report.Gaps, g)
		}
	}
	return report, nil
}

func isRefusal(err error) bool {
	rc := adminclient.Code(err)
	return rc == code.NoPermission || rc == code.InvalidParameter
}

// ask tries the replicas of a group in turn, because name servers list a lost master for a while.
func ask(
	ctx context.Context, c *adminclient.Client, replicas []adminclient.Broker, q Query,
) (*adminext.FindResult, error) {
	var first error
	for _, b := range replicas {
		result, err := c.FindMessages(ctx, b.Addr, q)
		if adminclient.Code(err) == code.RequestCodeNotSupported {
			result, err = askIndex(ctx, c, b, q)
		}
		if err == nil || isRefusal(err) {
			return result, err
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

// addCopies searches by id, and adds what other groups have of the matches. Only one group knows an offset id, and
// a time range or a search that covers a part of the store can exclude the retries on other groups.
func addCopies(
	ctx context.Context, c *adminclient.Client, groups [][]adminclient.Broker, q Query, r *Report, resumed bool,
) error {
	partial := resumed || slices.ContainsFunc(r.Gaps, func(g adminext.Gap) bool {
		return g.Resume != 0 || g.Cause == adminext.TooMany
	})
	cut := partial || q.BeginMs != 0 || q.EndMs != 0
	_, _, idErr := message.ParseID(q.Key)
	if isWholeByKey := idErr != nil && !cut; len(groups) == 1 || isWholeByKey {
		return nil
	}
	asked := map[identity]bool{}
	for _, m := range slices.Clone(r.Matches) {
		isSameQuery := m.ID == q.Key && !cut
		if asked[identityOf(m)] || isSameQuery {
			continue
		}
		asked[identityOf(m)] = true
		byID := Query{Topic: m.Topic, Key: m.ID, Group: q.Group}
		if partial && m.Reason != adminext.NoOriginal {
			byID.BeginMs = m.StoredMs - maxClockSkew.Milliseconds()
		}
		more, err := askAll(ctx, c, groups, byID, nil)
		if err != nil {
			return err
		}
		for _, x := range more.Matches {
			known := func(old Match) bool { return identityOf(old) == identityOf(x) && old.Broker == x.Broker }
			if identityOf(x) == identityOf(m) && !slices.ContainsFunc(r.Matches, known) {
				r.Matches = append(r.Matches, x)
			}
		}
		// A group that has failed would delay each of the remaining queries.
		for _, g := range more.Gaps {
			g.Resume = 0
			g.ReachedMs = 0 // They belong to another query.
			covers := func(old adminext.Gap) bool { return old.Broker == g.Broker && old.Resume == 0 }
			if !slices.ContainsFunc(r.Gaps, covers) {
				r.Gaps = append(r.Gaps, g)
			}
			groups = slices.DeleteFunc(slices.Clone(groups), func(replicas []adminclient.Broker) bool {
				return g.Cause == adminext.Unreachable && replicas[0].Name == g.Broker && len(groups) > 1
			})
		}
	}
	return nil
}

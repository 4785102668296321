package find

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// surveyTime bounds the delay that a silent server adds to the search for stopped groups.
const surveyTime = time.Second

// Search returns the messages that match a query. A broker group that fails is a gap of the report.
// Search fails if the query is refused, or if no name server lists a broker.
func Search(ctx context.Context, c *adminclient.Client, q Query) (*Report, error) {
	q.Key = strings.TrimSpace(q.Key)
	if q.Key == "" {
		return nil, errors.New("the key or id to search for is empty")
	}
	groups, err := brokerGroups(ctx, c)
	if err != nil {
		return nil, err
	}
	report, err := askAll(ctx, c, groups, q)
	if err != nil {
		return nil, err
	}
	// Only one group knows an offset id. A time range or a hot key can exclude the retries on other groups.
	cut := q.BeginMs != 0 || q.EndMs != 0 ||
		slices.ContainsFunc(report.Gaps, func(g adminext.Gap) bool { return g.Cause == adminext.TooMany })
	_, _, idErr := message.ParseID(q.Key)
	mayLackCopies := idErr == nil || cut
	if len(groups) > 1 && mayLackCopies {
		if err := addCopies(ctx, c, groups, q, report); err != nil {
			return nil, err
		}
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

// askAll fails only if every group refuses the query.
func askAll(ctx context.Context, c *adminclient.Client, groups [][]adminclient.Broker, q Query) (*Report, error) {
	results := make([]*adminext.FindResult, len(groups))
	failures := make([]error, len(groups))
	cluster.Parallel(groups, func(i int, replicas []adminclient.Broker) {
		results[i], failures[i] = ask(ctx, c, replicas, q)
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

// addCopies searches by id and without a time range, and adds what other groups have of the matches.
func addCopies(ctx context.Context, c *adminclient.Client, groups [][]adminclient.Broker, q Query, r *Report) error {
	asked := map[identity]bool{}
	for _, m := range slices.Clone(r.Matches) {
		isSameQuery := m.ID == q.Key && q.BeginMs == 0 && q.EndMs == 0
		if asked[identityOf(m)] || isSameQuery {
			continue
		}
		asked[identityOf(m)] = true
		more, err := askAll(ctx, c, groups, Query{Topic: m.Topic, Key: m.ID, Group: q.Group})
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
			if !slices.ContainsFunc(r.Gaps, func(old adminext.Gap) bool { return old.Broker == g.Broker }) {
				r.Gaps = append(r.Gaps, g)
			}
			groups = slices.DeleteFunc(slices.Clone(groups), func(replicas []adminclient.Broker) bool {
				return g.Cause == adminext.Unreachable && replicas[0].Name == g.Broker && len(groups) > 1
			})
		}
	}
	return nil
}

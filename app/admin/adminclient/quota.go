package adminclient

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// UpdateQuotas changes quotas in a broker's replica group.
func (c *Client) UpdateQuotas(ctx context.Context, addr string, list ...adminext.Quota) error {
	return c.Do(ctx, addr, request{Code: code.UpdateQuotas, Body: fastjson.Marshal(list)})
}

// Quotas lists the quotas whose subjects contain filter, with their use on one broker.
func (c *Client) Quotas(ctx context.Context, addr, filter string) ([]adminext.QuotaUse, error) {
	return readList[adminext.QuotaUse](ctx, c, addr, request{Code: code.ListQuotas, Body: []byte(filter)})
}

// NoLimits returns the limits that remove all quotas of a subject.
func NoLimits() map[string]int64 {
	limits := map[string]int64{}
	for _, kind := range adminext.QuotaKinds {
		limits[kind] = 0
	}
	return limits
}

// MissingSubjects returns a remark for each name such as Topic:Orders, Group:billing or User:alice that is known
// to exist on none of the masters. It passes over patterns and other kinds.
func (c *Client) MissingSubjects(ctx context.Context, masters []Broker, subjects []string) (missing []string) {
	hints := c.FindMissing(ctx, masters, subjects)
	for _, subject := range slices.Sorted(maps.Keys(hints)) {
		missing = append(missing, fmt.Sprintf("%q does not exist%s", subject, hints[subject]))
	}
	return missing
}

// FindMissing returns the subjects of MissingSubjects, each with its nearest.Hint.
func (c *Client) FindMissing(ctx context.Context, masters []Broker, subjects []string) map[string]string {
	missing := map[string]string{}
	known := map[string][]string{} // By kind.
	failures := map[string]error{}
	for _, subject := range slices.Compact(slices.Sorted(slices.Values(subjects))) {
		kind, name, _ := strings.Cut(subject, ":")
		kind = strings.ToLower(kind)
		if name == "" || strings.HasSuffix(name, "*") || !slices.Contains([]string{"topic", "group", "user"}, kind) {
			continue
		}
		if _, listed := failures[kind]; !listed {
			failures[kind] = ForEach(masters, func(b Broker) error {
				names, err := c.subjectNames(ctx, b.Addr, kind)
				known[kind] = append(known[kind], names...)
				return err
			})
		}
		unlisted := rocketmq.TopicIs(name, rocketmq.System) || rocketmq.IsLMQGroup(name)
		isKnown := len(masters) > 0 && failures[kind] == nil
		if isKnown && !slices.Contains(known[kind], name) && !unlisted {
			missing[subject] = nearest.Hint(name, known[kind])
		}
	}
	return missing
}

func (c *Client) subjectNames(ctx context.Context, addr, kind string) (names []string, _ error) {
	switch kind {
	case "user":
		users, err := c.Users(ctx, addr, "")
		for _, u := range users {
			names = append(names, u.Username)
		}
		return names, err
	case "topic":
		all, err := c.UserTopics(ctx, addr, true)
		if err != nil {
			return nil, err
		}
		return slices.Collect(maps.Keys(all.TopicConfigTable)), nil
	}
	all, err := c.Groups(ctx, addr)
	if err != nil {
		return nil, err
	}
	return slices.Collect(maps.Keys(all.SubscriptionGroupTable)), nil
}

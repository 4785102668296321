package adminclient

import (
	"context"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// SurveyGroups names the broker groups that the name servers list or the controllers know.
func (c *Client) SurveyGroups(ctx context.Context) (names []string, _ error) {
	status, err := c.Status(ctx, StatusOptions{WithoutAlerts: true})
	if err != nil {
		return nil, err
	}
	for _, g := range status.Groups {
		names = append(names, g.Name)
	}
	return names, nil
}

// AbsentGroups returns the sorted broker groups of which no broker runs, among those of SurveyGroups
// and those that Castor's name servers remember for a day. Such groups are in no route.
func (c *Client) AbsentGroups(ctx context.Context, surveyed []string) ([]string, error) {
	var health routeext.Health
	info, err := c.ClusterInfoWith(ctx, map[string]any{routeext.HealthField: &health})
	if err != nil {
		return nil, err
	}
	names, running := slices.Clone(surveyed), BrokersIn(info, "")
	for _, d := range health.Departed {
		names = append(names, d.Name)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		return slices.ContainsFunc(running, func(b Broker) bool { return b.Name == name })
	}), nil
}

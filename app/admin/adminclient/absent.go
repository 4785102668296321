package adminclient

import (
	"context"
	"fmt"
)

// unregistered is the id of a Broker that stands for a group which the name server does not list.
const unregistered = -1

// SurveyGroups names the broker groups of a Roster of the client's cluster.
func (c *Client) SurveyGroups(ctx context.Context) ([]string, error) {
	r, err := c.Roster(ctx, c.Cluster)
	if err != nil {
		return nil, err
	}
	return Names(r.Groups()), nil
}

// MissingMasters is Roster.Missing for a caller that asks often. It sends one request to a name server,
// and takes the groups that only other servers know from an earlier result of SurveyGroups.
func (c *Client) MissingMasters(ctx context.Context, surveyed []string) ([]Broker, error) {
	r, err := c.registeredGroups(ctx, nil)
	if err != nil {
		return nil, err
	}
	var known []Broker
	for _, name := range surveyed {
		known = append(known, Broker{Name: name})
	}
	r.add(known)
	return r.Missing, nil
}

// Masterless returns nil for a master. For a broker that stands for its group, it says what the group lacks.
func (b Broker) Masterless() error {
	switch {
	case b.Addr == "":
		return fmt.Errorf("no broker of %s is running", b.Name)
	case b.ID == unregistered:
		return fmt.Errorf("%s is not registered with every name server and counts as having no master", b.Name)
	case b.ID != 0:
		return fmt.Errorf("%s has no master", b.Name)
	}
	return nil
}

package meta

import (
	"slices"

	"github.com/castor-mq/castor/remoting/body"
)

// DerivedNames holds names that follow from the topic table, so that a periodic job need not list all topics
// in each round. It has one user at a time.
type DerivedNames struct {
	version *body.DataVersion // It is nil before the first update.
	names   []string
}

// Update returns the names that derive gives for the topics, sorted and each once. It lists the topics only if
// their version has changed, so derive must be the same in all calls.
func (d *DerivedNames) Update(
	version body.DataVersion, topics func() []*body.TopicConfig, derive func(*body.TopicConfig) []string,
) []string {
	if d.version != nil && *d.version == version {
		return d.names
	}
	var names []string
	for _, config := range topics() {
		names = append(names, derive(config)...)
	}
	slices.Sort(names)
	d.version = &version
	d.names = slices.Compact(names)
	return d.names
}

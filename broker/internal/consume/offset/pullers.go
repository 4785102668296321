package offset

import (
	"slices"
)

// Pullers returns the sorted consumer groups of users that have pulled a topic from this broker.
func (s *Service) Pullers(topic string) (groups []string) {
	s.eachPuller(topic, func(k Key) { groups = append(groups, k.Group) })
	slices.Sort(groups)
	return slices.Compact(groups)
}

package pop

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func TestOnlyGroupsWithRetriesOfPopsAreVisited(t *testing.T) {
	var owners meta.DerivedNames
	update := func(counter int64, names ...string) string {
		return strings.Join(owners.Update(body.DataVersion{Counter: counter}, func() (topics []*body.TopicConfig) {
			for _, name := range names {
				topics = append(topics, &body.TopicConfig{TopicName: name})
			}
			return topics
		}, possibleOwners), " ")
	}
	check.Equal(t, "groups", update(0, "x_y", "%RETRY%push", "%RETRY%a_b_c", "%RETRY%g+t"), "a a_b g")
	check.Equal(t, "at the same version", update(0), "a a_b g")
	check.Equal(t, "at the next version", update(1, "%RETRY%h+t"), "h")
}

package compact

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func TestTopicsAreListedOnlyAfterAChange(t *testing.T) {
	var list meta.DerivedNames
	update := func(counter int64, compacted string) string {
		return strings.Join(list.Update(body.DataVersion{Counter: counter}, func() []*body.TopicConfig {
			attributes := map[string]string{"cleanup.policy": "COMPACTION"}
			return []*body.TopicConfig{{TopicName: "ordinary"}, {TopicName: compacted, Attributes: attributes}}
		}, nameIfCompacted), " ")
	}
	check.Equal(t, "names", update(0, "a"), "a")
	check.Equal(t, "at the same version", update(0, "b"), "a")
	check.Equal(t, "at the next version", update(1, "b"), "b")
}

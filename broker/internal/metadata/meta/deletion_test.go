package meta_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/state"
)

func TestOldBoundariesAreForgottenInBatches(t *testing.T) {
	const limit, batch = 10_000, 100
	b := brokertest.New(t, nil)
	b.Start()
	var changes []state.Change
	for i := range limit {
		changes = append(changes, state.DeletedBefore(fmt.Sprint("old", i), 1))
	}
	for record := range slices.Chunk(changes, 100) {
		b.Commit(record...)
	}
	for i := range batch + 1 {
		name := fmt.Sprint("new", i)
		b.PutTopic(name, 1)
		check.NoError(t, b.Meta.DeleteTopic(name, meta.ThisGroup))
		check.Equal(t, "boundaries after "+name, len(b.Store.State.Deletions()), limit+i%batch)
	}
}

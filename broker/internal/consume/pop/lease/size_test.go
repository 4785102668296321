package lease

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestQueuesAreChargedByTheirNames(t *testing.T) {
	table := NewTable()
	group := strings.Repeat("g", 500)
	table.ensure(Key{Group: "G", Topic: "T"})
	table.ensure(Key{Group: group, Topic: "T"})
	check.Equal(t, "size", table.Size(), 4*leasesPerQueue)
	table.DeleteGroup(1, group)
	check.Equal(t, "size after a deletion", table.Size(), leasesPerQueue)
}

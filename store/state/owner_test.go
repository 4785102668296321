package state

import (
	"net/netip"
	"testing"

	"github.com/castor-mq/castor/internal/base/limits"
	expect "github.com/castor-mq/castor/internal/testkit/check"
)

func TestOwnerLastsAsLongAsWhatItOwns(t *testing.T) {
	user := limits.Owner{User: "team"}
	host := limits.OwnerOf("", netip.MustParseAddr("2001:db8::1"))
	tables := applied(t, OwnerPut(OwnedTopic, "N", user), OwnerPut(OwnedGroup, "N", host))
	isOwnedBy := func(what Owned, want limits.Owner) bool {
		got, _ := tables.Owner(what, "N")
		return got == want
	}
	expect.Equal(t, "the topic is the user's", isOwnedBy(OwnedTopic, user), true)
	expect.Equal(t, "rows of a copy", len(tables.Changes()), 2)
	applyEach(t, tables, TopicDelete("N"))
	expect.Equal(t, "the deleted topic is nobody's", isOwnedBy(OwnedTopic, limits.Owner{}), true)
	expect.Equal(t, "the group is the host's", isOwnedBy(OwnedGroup, host), true)
	applyEach(t, tables, GroupDelete("N", false), OwnerPut(OwnedTopic, "M", user))
	applyEach(t, tables, OwnerPut(OwnedTopic, "M", limits.Owner{}))
	tables.EachOwner(func(_ Owned, name string, _ limits.Owner) { t.Errorf("%s still has an owner", name) })
}

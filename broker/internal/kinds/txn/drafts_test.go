package txn

import (
	"net/netip"
	"testing"

	expect "github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

// Without its flag, a consumer would take a compressed body for the message.
func TestCommittedMessageKeepsTheFlagsOfItsBody(t *testing.T) {
	const flags = message.FlagCompressed | message.FlagMultiTags
	host := netip.MustParseAddrPort("127.0.0.1:10911")
	half := message.Draft{Topic: "half", SysFlag: flags, Body: []byte("body"), BornHost: host, StoreHost: host}
	var v message.View
	expect.NoError(t, half.Prepare())
	expect.NoError(t, v.Parse(half.Encode(nil, 0, 0, 0)))
	x := &transaction{topic: "T"}
	expect.Equal(t, "flags after a commit", commitDraft(x, &v, host, 1).SysFlag, flags|message.FlagCommit)
	expect.Equal(t, "flags after a move", moveDraft(x, &v, host, "half").SysFlag&flags, flags)
}

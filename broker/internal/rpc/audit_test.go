package rpc

import (
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/remoting/code"
)

func TestEveryChangingRouteHasADescription(t *testing.T) {
	// These need a master or a right to change, and are not an administrator's changes.
	exempt := []code.Request{
		code.CountUnackedPops, code.GetLastReset, code.ListDeletions, code.ReportMirror,
		code.StoreSavedMessage, // It is a send. SETTLE_SAVED_FILES records its file.
	}
	var h Handlers
	audited := map[code.Request]bool{}
	for _, r := range slices.Concat(h.clientRoutes(), h.adminRoutes()) {
		_, described := descriptions[r.code]
		if audited[r.code] = r.permission.audited; r.permission.audited != described {
			t.Errorf("%v: audited is %t, and its presence in descriptions %t", r.code, !described, described)
		}
		if defines(r.code) && !r.permission.audited {
			t.Errorf("%v changes a definition, and only the audit refreshes those first", r.code)
		}
		if r.permission.audited && (r.lane == inline || r.lane == parsed) {
			t.Errorf("%v is audited, which blocks, and has no lane", r.code)
		}
	}
	for _, r := range h.adminRoutes() {
		changes := auth.NeedsOf(r.code).Actions&(auth.Create|auth.Update|auth.Delete) != 0 ||
			r.placement == masterOnly && r.permission.peer == nil
		if changes && !audited[r.code] && !slices.Contains(exempt, r.code) {
			t.Errorf("%v seems to change something, and is not audited", r.code)
		}
	}
}

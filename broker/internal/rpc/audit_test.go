package rpc

import (
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/remoting/code"
)

func TestEveryChangingRouteIsAudited(t *testing.T) {
	// These need a master or a right to change, and are not an administrator's changes.
	exempt := []code.Request{
		code.CountUnackedPops, code.GetLastReset, code.ListDeletions, code.ReportMirror,
		code.StoreSavedMessage, // It is a send. SETTLE_SAVED_FILES records its file.
	}
	var h Handlers
	for _, r := range h.routes() {
		if r.audited && slices.Contains([]laneID{inline, parsed}, r.lane) {
			t.Errorf("%v is audited, which blocks, and has no lane", r.code)
		}
	}
	for _, r := range h.adminRoutes() {
		changes := auth.NeedsOf(r.code).Actions&(auth.Create|auth.Update|auth.Delete) != 0 ||
			r.placement == masterOnly && r.permission.peer == nil
		if changes && !r.audited && !slices.Contains(exempt, r.code) {
			t.Errorf("%v seems to change something, and is not audited", r.code)
		}
	}
}

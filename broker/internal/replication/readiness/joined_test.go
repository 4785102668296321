package readiness

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/broker/internal/replication/replica"
)

// secondReplica is the replica with id 2 of a group.
type secondReplica struct {
	ha.Mode
	master, connected bool
	inSync            []int64
}

func (secondReplica) Replicated() bool          { return true }
func (secondReplica) ReplicaID() int64          { return 2 }
func (r secondReplica) BrokerID() (int64, bool) { return 2, r.inSync != nil }
func (r secondReplica) Role() *ha.Role          { return &ha.Role{IsMaster: r.master} }
func (r secondReplica) Assigned() replica.Role  { return replica.Role{SyncStateSet: r.inSync} }
func (r secondReplica) HearsMaster() bool       { return r.connected }

func TestReplicaJoinsWhenItHasCaughtUp(t *testing.T) {
	for _, c := range []struct {
		mode            secondReplica
		active, learner bool
		want            string
	}{
		{want: "waiting for a role"},
		{mode: secondReplica{master: true, inSync: []int64{2}}, want: "elected master"},
		{mode: secondReplica{master: true, inSync: []int64{2}}, active: true, want: "<nil>"},
		{mode: secondReplica{inSync: []int64{1, 2}}, want: "not connected"},
		{mode: secondReplica{connected: true, inSync: []int64{1}}, want: "catching up"},
		{mode: secondReplica{connected: true, inSync: []int64{1}}, learner: true, want: "<nil>"},
		{mode: secondReplica{connected: true, inSync: []int64{1, 2}}, want: "<nil>"},
	} {
		if got := fmt.Sprint(checkJoined(c.mode, c.active, c.learner)); !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

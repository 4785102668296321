package replica

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/event"
	"github.com/castor-mq/castor/store/projection/digest"
)

// Replicas compare what they have derived from the log. The master logs a mark
// (package marks). At that record each replica sums up its state, the ends of its queues and each
// projection (package digest). The digests travel with the reports of room.go, and each replica
// judges itself: it distrusts its store if more than half of the group votes for another digest of a
// part. Any other difference only raises an alert.
//
// A wrong store and a copy of it must not outvote the last right one. A replica therefore has a vote
// only if it has agreed with all others since it was last started or copied.

// compareDigests judges this replica by the reports of the others. If it is outvoted, it distrusts its
// store, and so hands over and copies the master's. It does that once in a run of the process: a store
// that differs again after a copy points to a fault that a further copy does not mend.
func (n *Node) compareDigests(others []digest.Report) {
	now, before := n.store.Digests.Compare(others, n.Status().Role.Replicas)
	if len(now.Differs) > 0 && !slices.Equal(now.Differs, before.Differs) {
		n.log.Error("replicas have built different queues or metadata from the same CommitLog, so one store is "+
			"wrong; a replica that most others contradict copies the master's store, otherwise an operator must choose",
			event.ReplicasDiffer.Field(), zap.Strings("parts", now.Differs))
	}
	if len(now.Outvoted) == 0 || n.outvoted.Swap(true) {
		return
	}
	cause := fmt.Errorf("most other replicas have different content in: %s", strings.Join(now.Outvoted, ", "))
	if err := n.store.Integrity.Distrust(n.store.Dir(), cause); err != nil && !errors.Is(err, cause) {
		n.log.Warn("this store differs from most replicas, "+
			"but could not be marked for replacement by a copy of the master's; check the disk", zap.Error(err))
	}
	n.cfg.AbleChanged()
}

// exchangeDigests records the report of a follower, and returns those of the other replicas.
func (n *Node) exchangeDigests(id int64, report digest.Report) []digest.Report {
	board := n.store.Digests
	board.PostFollower(id, report)
	n.compareDigests(board.Followers(-1))
	own, _ := board.Own()
	return append(board.Followers(id), own)
}

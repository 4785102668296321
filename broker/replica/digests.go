package replica

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/event"
	"github.com/castor-mq/castor/internal/storage/projection/digest"
)

// compareDigests judges this replica by the reports of the others. If it is outvoted, it distrusts its
// store, and so hands over and copies the master's. It does that once in a run of the process: a store
// that differs again after a copy points to a fault that a further copy does not mend.
func (n *Node) compareDigests(others []digest.Report) {
	now, before := n.store.Digests.Compare(others, n.Status().Role.Replicas)
	if len(now.Differs) > 0 && !slices.Equal(now.Differs, before.Differs) {
		n.log.Error("the replicas have derived different content from their log",
			event.ReplicasDiffer.Field(), zap.Strings("parts", now.Differs))
	}
	if len(now.Outvoted) == 0 || n.outvoted.Swap(true) {
		return
	}
	cause := fmt.Errorf("most replicas have other content in: %s", strings.Join(now.Outvoted, ", "))
	if err := n.store.Integrity.Distrust(n.store.Dir(), cause); err != nil && !errors.Is(err, cause) {
		n.log.Warn("the store cannot be marked as unusable", zap.Error(err))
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

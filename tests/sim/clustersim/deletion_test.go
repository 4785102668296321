package clustersim

import (
	"context"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// undoneDeletion deletes the backlog and the consumer group that has an offset in it, and restores both.
// If restarts is set, the master is killed in between, so the deletion is undone by another process.
func undoneDeletion(restarts bool) mistake {
	return mistake{single: true, script: func(s *sim) {
		s.changeHours()
		for _, command := range []string{"deleteSubGroup -r true -g " + idleGroup, "deleteTopic -t " + backlog} {
			_, err := s.operator.mqadmin("%s -c %s", command, clusterName)
			s.event("%s: %v", command, err)
			s.require(err == nil, "the operator runs %s: %v", command, err)
		}
		time.Sleep(spreadTime)
		_, err := s.pullFrom(s.master(), backlog, 0)
		s.require(err != nil, "the backlog is gone")
		if restarts {
			s.restartWith(s.master(), func() {})
			s.await(recoveryTime, s.allServing)
		}
		s.undo(adminext.TopicSubject + backlog)
		s.undo(adminext.GroupSubject + idleGroup)
	}}
}

// undo does what castor topic restore and castor consumer restore do.
func (s *sim) undo(subject string) {
	ctx, admin := context.Background(), s.operator.admin
	var err error
	done := s.await(recoveryTime, func() bool {
		var plan *adminclient.RestorePlan
		if plan, err = admin.PlanRestore(ctx, adminclient.RestoreQuery{Subject: subject}); err != nil {
			return false
		}
		err = admin.Restore(ctx, plan, func(adminclient.DeletionPart) {})
		return err == nil && plan.Done()
	})
	s.event("restore %s: %v", subject, err)
	s.require(done, "%s is restored: %v", subject, err)
}

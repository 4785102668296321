package controller

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"go.etcd.io/raft/v3"
	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

const (
	// stallLimit is how long the node's loop may stand still. The others have begun an election by then.
	stallLimit = 2 * electionTicks * raftTick
	// probeTime is how long a trial write may take.
	probeTime = 100 * time.Millisecond
	// tenureTicks is how long a new leader stays despite a late write, because all disks may be slow.
	tenureTicks = 4 * electionTicks
	// diskInterval is the time between two looks at the disk.
	diskInterval = 2 * time.Second

	// reserveFile occupies reserveBytes of the disk. A write that finds the disk full releases
	// reserveStep of them at a time, so that another program cannot take the rest.
	reserveFile  = "castor.reserve"
	reserveBytes = 1 << 20
	reserveStep  = 32 << 10
)

// current returns the status on which this controller may act. Only the node's loop publishes a
// status, so a loop that hangs would claim the leadership for ever. After stallLimit, current
// therefore describes a follower that knows no leader.
func (n *node) current() *Status {
	status := n.status.Load()
	turned := n.turned.Load()
	if turned == nil {
		return status
	}
	stall := n.Clock.Now().Sub(*turned)
	if stall <= stallLimit {
		return status
	}
	stalled := status.withoutLeader()
	stalled.trouble = fmt.Sprintf("it has stood still for %v", stall.Round(time.Second))
	if n.Store.writing.Load() > 0 {
		stalled.trouble = fmt.Sprintf("its disk hangs: a write has taken %v", stall.Round(time.Second))
	}
	return stalled
}

// withoutLeader returns a copy that describes a follower which knows no leader.
func (s *Status) withoutLeader() *Status {
	follower := *s
	follower.Role = raft.StateFollower
	follower.Leader = Member{}
	follower.Leading = false
	return &follower
}

// abdicateIfDiskHangs tries a write, and hands the leadership over if that is late. A leader would otherwise meet
// its hung disk with its next entry, and keep the quorum waiting for an election timeout. It blocks.
func (s *Server) abdicateIfDiskHangs() {
	written := make(chan struct{})
	s.work.Go("disk probe", func(context.Context) error {
		defer close(written)
		_ = s.fs.WriteFileAtomic(s.node.Store.path(memberFile), nil) // A failure is no hang.
		return nil
	})
	late := s.clock.NewTimer(probeTime)
	defer late.Stop()
	select {
	case <-written:
	case <-late.C:
		s.node.post(func() {
			if s.node.now-s.node.ledAt >= tenureTicks && s.node.abdicate() {
				s.node.ledAt = s.node.now // If the transfer fails, the next relief must not wait for another.
				s.log.Warn("the disk of the controllers' leader is slow or hangs; transferring the leadership")
			}
		})
	}
}

func (s *Server) health(status *Status) adminext.ControllerHealth {
	h := adminext.ControllerHealth{
		Term: status.Term, Trouble: status.trouble, Conflicts: s.conflicts.List(),
		DiskRatio: s.diskRatio.Load(), StorePath: s.cfg.Load().ControllerStorePath,
		UnknownKeys: s.cfg.Load().UnknownKeys, Pod: pod.Own(),
	}
	s.node.view(func(st *State) { h.Excluded = st.quorum.excluded() })
	if addr := s.node.runningRival(); addr != "" && status.Leader.ID == "" {
		h.Term = 0 // Brokers and tools would compare it with the term of the other quorum.
		h.Trouble = "its log belongs to another quorum than that of " + addr
	}
	return h
}

// watchDisk measures the disk and keeps the reserve filled. It also logs a stall of the node.
func (s *Server) watchDisk(ctx context.Context) error {
	s.checkDisk()
	troubled := false
	for range lifecycle.Ticks(ctx, s.clock, diskInterval, nil) {
		trouble := s.node.current().trouble
		if trouble != "" && !troubled {
			s.log.Error("this controller takes no part in its quorum, so the quorum tolerates one failure less",
				zap.String("reason", trouble))
		}
		troubled = trouble != ""
		s.checkDisk()
	}
	return nil
}

func (s *Server) checkDisk() {
	dir := s.cfg.Load().ControllerStorePath
	total, available, err := s.fs.Usage(dir)
	if err != nil || total <= 0 {
		s.diskRatio.Store(nil)
		return
	}
	ratio := 1 - float64(available)/float64(total)
	last := s.diskRatio.Swap(&ratio)
	hadRoom := last == nil || *last <= adminext.MaxDiskRatio
	if ratio > adminext.MaxDiskRatio && hadRoom {
		s.log.Warn("the controller's disk is almost full; free some space, because a failed write stops the controller",
			zap.String("path", dir), zap.Int64("available", available))
	}
	if available > 2*reserveBytes {
		_ = vfs.FillReserve(s.fs, filepath.Join(dir, reserveFile), reserveBytes) // The next look tries again.
	}
}

// releaseReserve gives a part of the reserve back to the disk, and reports whether there was any.
func (s *storage) releaseReserve() bool {
	path := s.path(reserveFile)
	info, err := s.reserveFS.Stat(path)
	return err == nil && info.Size() > 0 && vfs.ReleaseReserve(s.reserveFS, path, reserveStep) == nil
}

package namesrv

import (
	"context"
	"path/filepath"
	"time"

	"github.com/castor-mq/castor/internal/base/lifecycle"
)

const (
	diskInterval = 5 * time.Second
	// leastRoom is the free space below which a disk counts as full.
	leastRoom = 1 << 20
)

// watchDisk notes whether the disk is full. The broker and the controller of a host may then be unable to start,
// so that only its name server can tell the cause.
func (s *Server) watchDisk(ctx context.Context) error {
	s.checkDisk()
	for range lifecycle.Ticks(ctx, s.clock, diskInterval, nil) {
		s.checkDisk()
	}
	return nil
}

// folder returns where the server keeps its files.
func (s *Server) folder() string { return filepath.Dir(s.cfg.Load().KvConfigPath) }

func (s *Server) checkDisk() {
	total, available, err := s.fs.Usage(s.folder())
	s.diskIsFull.Store(err == nil && total > 0 && available < leastRoom)
}

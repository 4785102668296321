package runs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/store/backup"
	"github.com/castor-mq/castor/store/cold/objstore"
)

// ErrBusy means that nothing was pruned, because another command may need it.
var ErrBusy = errors.New("another backup is running, or was killed lately")

// Pruned says what was removed.
type Pruned struct {
	Runs  int
	Bytes int64
}

// Prune keeps the newest complete runs, and the incomplete ones after the oldest of those. It
// removes all other runs, and the objects that no kept run lists. It removes nothing unless the
// job's own run is complete.
func (j *Job) Prune(ctx context.Context, keep int) (pruned Pruned, _ error) {
	if keep < 1 || len(j.run.Groups) == 0 || len(j.run.Lacks) > 0 {
		return pruned, errors.New("only a complete run can replace older ones")
	}
	s := j.set
	own, err := s.announce(ctx, j.token, pruning)
	defer own.remove(ctx)
	if err != nil {
		return pruned, err
	}
	// The order matters. The objects of a backup that begins after the look at the signs are not in
	// this list, and the run of one that has ended before it is in the list of runs.
	data, err := s.list(ctx, logPrefix, statePrefix)
	if err != nil {
		return pruned, err
	}
	running, killed, err := own.others(ctx)
	if err != nil {
		return pruned, err
	}
	if len(running) > 0 {
		return pruned, ErrBusy
	}
	old, err := s.spare(ctx, keep, data)
	if err != nil {
		return pruned, err
	}
	for _, o := range slices.Concat(old, slices.Collect(maps.Values(data))) {
		if err := own.renew(ctx); err != nil {
			return pruned, err
		}
		if err := s.objects.Delete(ctx, o.Key); err != nil {
			return pruned, err
		}
		pruned.Bytes += o.Size
	}
	pruned.Runs = len(old)
	return pruned, s.tidy(ctx, killed)
}

// spare takes what must stay out of data, and returns the runs that need not.
func (s *Set) spare(ctx context.Context, keep int, data map[string]objstore.Object) ([]objstore.Object, error) {
	maps.DeleteFunc(data, func(key string, _ objstore.Object) bool { return sizeOf(key) < 0 })
	found, err := s.listRuns(ctx)
	if err != nil {
		return nil, err
	}
	var complete []*Run // The newest is first.
	for ; len(complete) < keep && len(found) > 0; found = found[1:] {
		run, err := s.readRun(ctx, found[0])
		if err != nil {
			return nil, fmt.Errorf("cannot tell what a kept run needs; restore or remove it: %w", err)
		}
		for _, key := range run.keys() {
			delete(data, key)
		}
		if len(run.Lacks) == 0 {
			complete = append(complete, run)
		}
	}
	return found, s.checkSuccessor(ctx, complete, found)
}

// checkSuccessor fails if an old run might be restored where the kept ones cannot (R5). It reads only the objects that
// some old run does without, which for the oldest kept run are usually those of one backup.
func (s *Set) checkSuccessor(ctx context.Context, kept []*Run, old []objstore.Object) error {
	listings := map[string]int{} // The number of complete old runs that list each key.
	complete := 0
	for _, o := range old {
		run, err := s.readRun(ctx, o)
		if err != nil && !errors.Is(err, backup.ErrDamaged) {
			return err
		}
		if err == nil && len(run.Lacks) == 0 {
			complete++
			for _, key := range run.keys() {
				listings[key]++
			}
		}
	}
	check := func(run *Run) error {
		var data bytes.Buffer
		for _, key := range run.keys() {
			if listings[key] == complete {
				continue
			}
			if err := s.readData(ctx, &data, key); err != nil {
				return err
			}
		}
		return nil
	}
	if complete == 0 || check(kept[len(kept)-1]) == nil {
		return nil
	}
	return check(kept[0])
}

// tidy removes the signs and the unfinished uploads of killed commands.
func (s *Set) tidy(ctx context.Context, signs []string) error {
	for _, key := range signs {
		if err := s.objects.Delete(ctx, key); err != nil {
			return err
		}
	}
	for _, prefix := range []string{logPrefix, statePrefix, runsPrefix} {
		// They only take space, and some credentials may not list them.
		_ = s.objects.AbortUploads(ctx, prefix, time.Now().Add(-SilenceLimit))
	}
	return nil
}

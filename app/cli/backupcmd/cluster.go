package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.uber.org/zap/zapcore"
	"golang.org/x/sync/errgroup"

	"github.com/castor-mq/castor/app/cli/backupcmd/location"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/store/backup"
	"github.com/castor-mq/castor/store/backup/runs"
)

// concurrentGroups limits the memory of a backup. Broker groups are copied together, so that their
// snapshots are of about the same time.
const concurrentGroups = 8

// backUpCluster writes a run of all broker groups. With keep above 0, it then prunes the set.
func backUpCluster(ctx context.Context, src *source, o location.Options, keep int, stderr io.Writer) error {
	groups, err := src.findGroups(ctx)
	if err != nil {
		return err
	}
	set, err := location.OpenOrCreate(ctx, o, stderr)
	if err != nil {
		return err
	}
	defer set.Close()
	files, err := set.Description()
	if err != nil {
		return err
	}
	job, err := set.Begin(ctx, groups, files)
	if err != nil {
		return err
	}
	defer job.Close(ctx)
	failures := copyGroups(ctx, src, job, groups, zapcore.Lock(zapcore.AddSync(stderr)))
	run, err := job.Finish(ctx)
	if err != nil || len(run.Groups) == 0 {
		return errors.Join(failures, err)
	}
	for _, g := range run.Groups {
		_, _ = fmt.Fprintf(stderr, "backed up %s\n", g.Manifest)
	}
	if len(run.Lacks) > 0 {
		return errors.Join(failures, errIncomplete(set, run))
	}
	_, _ = fmt.Fprintf(stderr, "The run %s has added %s.\n", set.Path(run.ID), printable.Size(job.Written()))
	if keep == 0 {
		return nil
	}
	return prune(ctx, job, keep, stderr)
}

// copyGroups goes on after the failure of a broker group, so that the others have a backup.
func copyGroups(ctx context.Context, src *source, job *runs.Job, groups []string, stderr io.Writer) error {
	failures := make([]error, len(groups))
	var workers errgroup.Group
	workers.SetLimit(concurrentGroups)
	for i, name := range groups {
		workers.Go(func() error {
			one := &source{Tool: src.Tool, group: name}
			err := repeatInterrupted(ctx, stderr, func() error {
				call, err := one.connect(ctx)
				if err != nil {
					return fmt.Errorf("%w: %w", backup.ErrInterrupted, err) // A failover may be under way.
				}
				return job.Copy(ctx, name, call, reportProgress(ctx, stderr, name+": "))
			})
			if err != nil {
				failures[i] = fmt.Errorf("back up %s: %w", name, err)
			}
			return nil
		})
	}
	_ = workers.Wait() // The workers do not fail.
	return errors.Join(failures...)
}

func errIncomplete(set *location.Location, run *runs.Run) error {
	return fmt.Errorf("the run %s lacks %s; castor status shows whether that broker group runs",
		set.Path(run.ID), strings.Join(run.Lacks, " and "))
}

func prune(ctx context.Context, job *runs.Job, keep int, stderr io.Writer) error {
	pruned, err := job.Prune(ctx, keep)
	switch {
	case errors.Is(err, runs.ErrBusy):
		_, _ = fmt.Fprintf(stderr, "Nothing is pruned, because another backup is running, or was killed in the last "+
			"%.0f minutes.\n", runs.SilenceLimit.Minutes())
	case err != nil:
		return fmt.Errorf("the backup is complete, but older runs cannot be pruned: %w", err)
	case pruned.Bytes > 0:
		_, _ = fmt.Fprintf(stderr, "Pruning has freed %s. Runs removed: %d.\n",
			printable.Size(pruned.Bytes), pruned.Runs)
	}
	return nil
}

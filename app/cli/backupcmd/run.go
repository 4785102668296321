package backupcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/backupcmd/location"
	"github.com/castor-mq/castor/store/backup"
	"github.com/castor-mq/castor/store/backup/runs"
)

// This file has what castor restore does with a run. It turns the backup of one broker group into
// the file that castor backup -g writes, and goes on as with such a file.

func (r *restoration) fromRun(ctx context.Context) error {
	set, err := location.Open(ctx, r.input)
	if err != nil {
		return err
	}
	defer set.Close()
	run, err := set.Find(ctx, set.RunID)
	if err != nil {
		return err
	}
	if r.check && r.group == "" {
		return r.checkRun(ctx, set, run)
	}
	g, err := r.chooseGroup(run)
	if err != nil {
		return fmt.Errorf("%s: %w", set.Path(run.ID), err)
	}
	return withFile(ctx, set, g, func(in io.Reader) error { return r.fromFile(ctx, in) })
}

// chooseGroup returns the broker group of -g, or else the only one, or else that of the file of -c.
func (r *restoration) chooseGroup(run *runs.Run) (*runs.Group, error) {
	name := r.group
	switch {
	case name != "":
	case len(run.Groups) == 1 && len(run.Lacks) == 0:
		name = run.Groups[0].BrokerName
	case r.file != "":
		target, err := r.loadTarget()
		if err != nil {
			return nil, err
		}
		name = target.BrokerName
	}
	if g := run.Group(name); g != nil {
		return g, nil
	}
	return nil, fmt.Errorf("give -g with one of its broker groups: %s", strings.Join(run.Names(), ", "))
}

// withFile lets use read the backup file of a broker group.
func withFile(ctx context.Context, set *location.Location, g *runs.Group, use func(io.Reader) error) error {
	ctx, cancel := context.WithCancel(ctx)
	in, out := io.Pipe()
	exported := make(chan struct{})
	go func() {
		defer close(exported)
		out.CloseWithError(set.Export(ctx, g, out))
	}()
	err := use(in)
	cancel()
	_ = in.Close()
	<-exported
	return err
}

// checkRun reads all broker groups of a run.
func (r *restoration) checkRun(ctx context.Context, set *location.Location, run *runs.Run) error {
	var groups []cli.Object
	for _, g := range run.Groups {
		err := withFile(ctx, set, &g, func(in io.Reader) error {
			_, err := backup.Verify(in, reportProgress(ctx, r.stderr, g.BrokerName+": "))
			return err
		})
		if err != nil {
			return err
		}
		groups = append(groups, describe(g.Manifest))
		if !r.asJSON {
			_, _ = fmt.Fprintf(r.stderr, "verified %s\n", g.Manifest)
		}
	}
	ids, err := set.IDs(ctx)
	switch {
	case err != nil:
		return err
	case len(run.Lacks) > 0:
		return errIncomplete(set, run)
	case r.asJSON:
		return cli.PrintJSON(r.stdout, cli.Object{"run": run.ID, "groups": groups, "runs": ids})
	}
	_, _ = fmt.Fprintf(r.stderr, "The run %s is whole.\n", set.Path(run.ID))
	if newest := cmp.Or(ids...); set.RunID == "" && newest != run.ID {
		_, _ = fmt.Fprintf(r.stderr, "The later run %s is not complete.\n", set.Path(newest))
	}
	return nil
}

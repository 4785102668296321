package backupcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/admin/promise"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/backupcmd/location"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/store/backup"
	"github.com/castor-mq/castor/store/state"
)

const restoreUsage = "usage: castor restore -i BACKUP [-g BROKERNAME] (-c FILE | -dir FOLDER | -o - | -check [-json])"

// restoration has the arguments of castor restore.
type restoration struct {
	input          location.Options
	group          string
	file, root     string
	output         string
	check, asJSON  bool
	stdout, stderr io.Writer
}

// Restore runs `castor restore`.
func Restore(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) error {
	r := &restoration{stdout: stdout, stderr: stderr}
	if err := r.parse(args); err != nil {
		return err
	}
	switch {
	case location.IsSet(r.input.Path):
		return r.fromRun(ctx)
	case r.group+r.output+r.input.Key != "":
		return fmt.Errorf("-g, -o and -backup-key are for a folder or a bucket, which %s is not", r.input.Path)
	case r.input.Path == standardStream:
		return r.fromFile(ctx, stdin)
	}
	f, err := os.Open(r.input.Path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	return r.fromFile(ctx, f)
}

func (r *restoration) parse(args []string) error {
	flags := flag.NewFlagSet("castor restore", flag.ContinueOnError)
	flags.StringVar(&r.file, "c", "", "the `file` of the broker or of the castor server that will use the store")
	cli.Long(flags, "c", "config")
	flags.StringVar(&r.root, "dir", "", "the `folder` of the store, instead of the file's storePathRootDir")
	flags.StringVar(&r.input.Path, "i", "",
		"the `backup`: a folder or a bucket, one of its runs, a file, or - for standard input")
	cli.Long(flags, "i", "input")
	flags.StringVar(&r.group, "g", "", "the `brokerName` of the broker group to take from a run")
	cli.Long(flags, "g", "broker")
	flags.StringVar(&r.output, "o", "", "with `-`, decrypt that broker group to standard output, for -i - on a host")
	cli.Long(flags, "o", "output")
	r.input.KeyFlag(flags)
	flags.BoolVar(&r.check, "check", false, "only verify the backup")
	flags.BoolVar(&r.asJSON, "json", false, "with -check, describe the backup as JSON")
	if err := cli.Parse(flags, args); err != nil {
		return err
	}
	actions := []bool{r.file+r.root != "", r.output != "", r.check}
	hasOneAction := len(slices.DeleteFunc(actions, func(given bool) bool { return !given })) == 1
	hasStrayJSON := r.asJSON && !r.check
	hasOutputFile := r.output != "" && r.output != standardStream
	if r.input.Path == "" || !hasOneAction || hasStrayJSON || hasOutputFile {
		return errors.New(restoreUsage)
	}
	return nil
}

func (r *restoration) fromFile(ctx context.Context, in io.Reader) error {
	if r.output != "" {
		_, err := io.Copy(r.stdout, in)
		return err
	}
	if r.check {
		m, err := backup.Verify(in, reportProgress(ctx, r.stderr, ""))
		if err == nil && r.asJSON {
			return cli.PrintJSON(r.stdout, describe(m))
		}
		if err == nil {
			_, _ = fmt.Fprintf(r.stderr, "verified %s\n", m)
		}
		return err
	}
	to, err := r.loadTarget()
	if err != nil {
		return err
	}
	if err := restoreInto(ctx, in, to, r.stderr); err != nil {
		return err
	}
	if to.isHost {
		_, _ = fmt.Fprintln(r.stderr, "Now install or start all hosts. "+
			"If their controllers have kept their data, castor status prints the command that elects this broker.")
	} else if to.EnableControllerMode {
		_, _ = fmt.Fprintln(r.stderr, "Start this broker first, and the other replicas once it is the master. "+
			"If the controllers know the broker group, castor status prints the command that elects it.")
	}
	return nil
}

func describe(m backup.Manifest) cli.Object {
	o := cli.Members(m, cli.Object{"size": m.Size()})
	delete(o, "reused") // These two serve only the tools.
	delete(o, "members")
	return o
}

// target is the broker that will use a restored store.
type target struct {
	*conf.Broker
	isHost bool // It is that of a castor server.
	// identity is that of a cluster which was made from the backup of another. Otherwise it is
	// empty.
	identity string
}

func (r *restoration) loadTarget() (target, error) {
	if !host.IsFile(r.file) || r.root != "" {
		cfg, err := loadConfig(r.file, map[string]string{"storePathRootDir": r.root})
		return target{Broker: cfg}, err
	}
	file, err := host.ReadFile(r.file, cli.ServerDataDir(conf.UserHome(os.LookupEnv)))
	if err != nil {
		return target{}, err
	}
	cfg, err := file.BrokerToRestore()
	return target{Broker: cfg, isHost: true, identity: file.Identity()}, err
}

// checkGroup fails if a host is given the backup of another broker group of its cluster.
func (t target) checkGroup(m backup.Manifest) error {
	if t.isHost && slices.Contains(m.Members, t.BrokerName) {
		return fmt.Errorf("this is the backup of %s, and the host belongs to %s", m.BrokerName, t.BrokerName)
	}
	return nil
}

func restoreInto(ctx context.Context, in io.Reader, to target, stderr io.Writer) error {
	cfg := to.Broker
	// These files may lie outside the store, and would tie it to the old group.
	for _, path := range []string{cfg.StorePathEpochFile, cfg.StorePathBrokerIdentity} {
		if err := checkAbsent(path); err != nil {
			return fmt.Errorf("the store is not empty: %w; move the old store aside first", err)
		}
	}
	restored, err := broker.NewRestoration(cfg)
	if err != nil {
		return err
	}
	storeConfig := restored.Store
	var settings promise.Restoration
	amend := func(tables *state.Tables) ([][]byte, error) {
		settings = promise.PlanRestoration(tables.Settings(), cfg)
		records := restored.PutSettings(settings.Changes)
		if !to.isHost {
			return records, nil
		}
		adopted, err := restored.Adopt(tables, to.identity)
		return append(records, adopted...), err
	}
	m, err := backup.Restore(in, storeConfig, zap.NewNop(), reportProgress(ctx, stderr, ""),
		backup.Hooks{Check: to.checkGroup, Amend: amend})
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(stderr, "restored %s into %s\n", m, storeConfig.Root)
	printList(stderr, "These settings of the file replace those of the backup", settings.Changed)
	printList(stderr, "These settings of the backup override the file", settings.Overridden)
	_, _ = fmt.Fprintf(stderr, "The broker will delete messages older than fileReservedTime (%d hours), "+
		"unless the backup's settings keep them longer.\n", cfg.FileReservedTime)
	if m.ColdSegments > 0 && !cfg.ColdStoreReadOnly {
		_, _ = fmt.Fprintf(stderr, "%d segments are in cold storage, in objects that belong to the original broker "+
			"group. This copy only reads them. If the original is gone for good, run mqadmin takeOverColdObjects, "+
			"so that they are deleted when they expire. castor cold reads the objects that were uploaded after "+
			"the backup.\n", m.ColdSegments)
	}
	return nil
}

// printList prints lines under their title, unless there are none.
func printList(out io.Writer, title string, lines []string) {
	if len(lines) > 0 {
		_, _ = fmt.Fprintf(out, "%s:\n  %s\n", title, strings.Join(lines, "\n  "))
	}
}

package backupcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/admin/promise"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/store/backup"
)

// Restore runs `castor restore`.
func Restore(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) error {
	flags := flag.NewFlagSet("castor restore", flag.ContinueOnError)
	file := flags.String("c", "", "the `file` of the broker or of the castor server that will use the store")
	cli.Long(flags, "c", "config")
	root := flags.String("dir", "", "the `folder` of the store, instead of the file's storePathRootDir")
	path := flags.String("i", "", "the backup `file`, or - for standard input")
	cli.Long(flags, "i", "input")
	check := flags.Bool("check", false, "only verify the backup")
	asJSON := flags.Bool("json", false, "with -check, describe the backup as JSON")
	if err := cli.Parse(flags, args); err != nil {
		return err
	}
	hasTarget := *file+*root != ""
	hasStrayJSON := *asJSON && !*check
	if *path == "" || hasTarget == *check || hasStrayJSON {
		return errors.New("usage: castor restore -i FILE (-c FILE | -dir FOLDER | -check [-json])")
	}
	in := stdin
	if *path != standardStream {
		f, err := os.Open(*path)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		in = f
	}
	if *check {
		m, err := backup.Verify(in, reportProgress(ctx, stderr))
		if err == nil && *asJSON {
			return cli.PrintJSON(stdout, cli.Members(m, cli.Object{"size": m.Size()}))
		}
		if err == nil {
			_, _ = fmt.Fprintf(stderr, "verified %s\n", m)
		}
		return err
	}
	if host.IsFile(*file) && *root == "" {
		return restoreHost(ctx, in, *file, stderr)
	}
	cfg, err := loadConfig(*file, map[string]string{"storePathRootDir": *root})
	if err != nil {
		return err
	}
	if err := restoreInto(ctx, in, cfg, stderr); err != nil || !cfg.EnableControllerMode {
		return err
	}
	_, _ = fmt.Fprintln(stderr, "Start this broker first, and the other replicas once it is the master. "+
		"If the controllers know the broker group, castor status prints the command that elects it.")
	return nil
}

// restoreHost builds the store of a castor server.
func restoreHost(ctx context.Context, in io.Reader, path string, stderr io.Writer) error {
	file, err := host.ReadFile(path, cli.ServerDataDir(conf.UserHome(os.LookupEnv)))
	if err != nil {
		return err
	}
	cfg, err := file.BrokerToRestore()
	if err != nil {
		return err
	}
	if err := restoreInto(ctx, in, cfg, stderr); err != nil {
		return err
	}
	_, _ = fmt.Fprintln(stderr, "Now install or start all hosts. "+
		"If their controllers have kept their data, castor status prints the command that elects this broker.")
	return nil
}

func restoreInto(ctx context.Context, in io.Reader, cfg *conf.Broker, stderr io.Writer) error {
	// These files may lie outside the store, and would tie it to the old group.
	for _, path := range []string{cfg.StorePathEpochFile, cfg.StorePathBrokerIdentity} {
		if err := checkAbsent(path); err != nil {
			return fmt.Errorf("the store is not empty: %w; move the old store aside first", err)
		}
	}
	storeConfig, err := broker.StoreConfig(cfg)
	if err != nil {
		return err
	}
	var settings promise.Restoration
	amend := func(ofBackup map[string]string) map[string]string {
		settings = promise.PlanRestoration(ofBackup, cfg)
		return settings.Changes
	}
	m, err := backup.Restore(in, storeConfig, zap.NewNop(), reportProgress(ctx, stderr), amend)
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(stderr, "restored %s into %s\n", m, storeConfig.Root)
	printList(stderr, "These settings of the file replace those of the backup", settings.Changed)
	printList(stderr, "These settings of the backup override the file", settings.Overridden)
	_, _ = fmt.Fprintf(stderr, "The broker will delete messages older than fileReservedTime (%d hours), "+
		"unless the backup's settings keep them longer.\n", cfg.FileReservedTime)
	if m.ColdSegments > 0 {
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

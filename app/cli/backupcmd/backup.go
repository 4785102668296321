// Package backupcmd implements the commands `castor backup` and `castor restore`.
package backupcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/backupcmd/location"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/store/backup"
)

const (
	// standardStream is the file name that stands for standard input or output.
	standardStream   = "-"
	progressInterval = 2 * time.Second
	// An interrupted backup starts over. The attempts together outlast a failover.
	maxAttempts = 6
	retryDelay  = 2 * time.Second
)

const backupUsage = "usage: castor backup -o (FOLDER | s3://BUCKET/PREFIX) [-keep NUMBER], " +
	"or castor backup (-c FILE | -g BROKERNAME | -b ADDRESS) -o FILE"

// Backup runs `castor backup`. Messages go to stderr, because stdout may carry the backup.
func Backup(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	return BackupIn(ctx, nil, args, stdout, stderr)
}

// BackupIn is Backup in a network that replaces the machine's.
func BackupIn(ctx context.Context, n netw.Network, args []string, stdout, stderr io.Writer) error {
	flags := flag.NewFlagSet("castor backup", flag.ContinueOnError)
	file := flags.String("c", "", "a broker's properties `file`, for namesrvAddr, brokerName and the TLS settings")
	cli.Long(flags, "c", "config")
	nameServers := flags.String("n", "", "name server `addresses`, separated by semicolons")
	group := flags.String("g", "", "copy only the broker group of this `brokerName`, into a file")
	cli.Long(flags, "g", "broker")
	addr := flags.String("b", "", "copy the replica at this `address` instead")
	cli.Long(flags, "b", "address")
	var out location.Options
	flags.StringVar(&out.Path, "o", "",
		"the `folder` or s3://BUCKET/PREFIX for all broker groups; for one, a new file, or - for standard output")
	cli.Long(flags, "o", "output")
	keep := 0
	flags.Func("keep", "afterwards remove all but this `number` of complete runs", func(s string) (err error) {
		keep, err = strconv.Atoi(s)
		if err != nil || keep < 1 {
			return errors.New("want a number of at least 1")
		}
		return nil
	})
	out.KeyFlag(flags)
	if err := cli.Parse(flags, args); err != nil {
		return err
	}
	out.Config = *file
	isSet := location.IsSet(out.Path)
	hasFlagsOfSet := keep > 0 || out.Key != ""
	hasTwoSources := *addr != "" && *group+*nameServers != ""
	switch {
	case out.Path == "" || hasTwoSources:
		return errors.New(backupUsage)
	case isSet && *group+*addr != "":
		return errors.New("a folder or a bucket gets all broker groups; leave -g and -b out, or name a file")
	case !isSet && *file+*group+*addr == "":
		return fmt.Errorf("%s is no folder; create it, or give -g for the file of one broker group", out.Path)
	case !isSet && hasFlagsOfSet:
		return fmt.Errorf("-keep and -backup-key are for a folder or a bucket, which %s is not", out.Path)
	}
	cfg, err := loadConfig(*file, map[string]string{"namesrvAddr": *nameServers, "brokerName": *group})
	if err != nil {
		return err
	}
	if *addr+*file+cfg.NamesrvAddr == "" { // A broker's file that names no name server means none.
		env := cli.OS()
		env.Net = n
		env.Stderr = stderr
		cfg.NamesrvAddr = strings.Join(env.TryLocalNameServer(), ";")
	}
	src, err := newSource(cfg, *addr)
	if err != nil {
		return err
	}
	defer src.Close()
	src.UseNetwork(n)
	if isSet {
		src.cluster = os.Getenv(cli.ClusterVariable)
		if *file != "" {
			src.cluster = cfg.BrokerClusterName
		}
		return backUpCluster(ctx, src, out, keep, stderr)
	}
	attempt := func() error {
		m, err := download(ctx, src, out.Path, stdout, reportProgress(ctx, stderr, ""))
		if err == nil {
			_, _ = fmt.Fprintf(stderr, "backed up %s\n", m)
		}
		return err
	}
	if out.Path == standardStream {
		return attempt()
	}
	return repeatInterrupted(ctx, stderr, attempt)
}

// repeatInterrupted repeats a backup whose first attempt was interrupted.
func repeatInterrupted(ctx context.Context, stderr io.Writer, attempt func() error) error {
	for n := 1; ; n++ {
		err := attempt()
		retry := n > 1 || errors.Is(err, backup.ErrInterrupted)
		if err == nil || !retry || n == maxAttempts || ctx.Err() != nil {
			return err
		}
		_, _ = fmt.Fprintf(stderr, "%v; starting over\n", err)
		if !clock.Pause(ctx, retryDelay) {
			return ctx.Err()
		}
	}
}

func download(
	ctx context.Context, src *source, path string, stdout io.Writer, progress backup.Progress,
) (backup.Manifest, error) {
	call, err := src.connect(ctx)
	if err != nil {
		return backup.Manifest{}, err
	}
	if path == standardStream {
		return backup.Fetch(ctx, call, streamOutput{stdout}, progress)
	}
	out, err := createOutput(path)
	if err != nil {
		return backup.Manifest{}, err
	}
	defer out.discard()
	return backup.Fetch(ctx, call, out, progress)
}

// loadConfig reads a broker's configuration. Empty overrides are ignored.
func loadConfig(file string, overrides map[string]string) (*conf.Broker, error) {
	maps.DeleteFunc(overrides, func(_, value string) bool { return value == "" })
	cfg, _, err := conf.LoadTolerant[conf.Broker](file, overrides, os.LookupEnv)
	return cfg, err
}

func reportProgress(ctx context.Context, w io.Writer, prefix string) backup.Progress {
	last := time.Now()
	return func(done, total int64) error {
		if time.Since(last) >= progressInterval {
			last = time.Now()
			_, _ = fmt.Fprintf(w, "%s%d of %d MiB\n", prefix, done>>20, total>>20)
		}
		return ctx.Err()
	}
}

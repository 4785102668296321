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
	"strings"
	"time"

	"github.com/castor-mq/castor/app/cli"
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
	group := flags.String("g", "", "the `brokerName` of the group, whose master is copied")
	cli.Long(flags, "g", "broker")
	addr := flags.String("b", "", "copy the replica at this `address` instead")
	cli.Long(flags, "b", "address")
	path := flags.String("o", "", "the `file` to create, or - for standard output")
	cli.Long(flags, "o", "output")
	if err := cli.Parse(flags, args); err != nil {
		return err
	}
	hasTwoSources := *addr != "" && *group+*nameServers != ""
	if *path == "" || *file+*group+*addr == "" || hasTwoSources {
		return errors.New("usage: castor backup (-c FILE | -n NAMESRV -g BROKERNAME | -b ADDRESS) -o FILE")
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
	for attempt := 1; ; attempt++ {
		m, err := download(ctx, src, *path, stdout, reportProgress(ctx, stderr))
		if err == nil {
			_, _ = fmt.Fprintf(stderr, "backed up %s\n", m)
			return nil
		}
		retry := attempt > 1 || errors.Is(err, backup.ErrInterrupted)
		if !retry || attempt == maxAttempts || *path == standardStream || ctx.Err() != nil {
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

func reportProgress(ctx context.Context, w io.Writer) backup.Progress {
	last := time.Now()
	return func(done, total int64) error {
		if time.Since(last) >= progressInterval {
			last = time.Now()
			_, _ = fmt.Fprintf(w, "%d of %d MiB\n", done>>20, total>>20)
		}
		return ctx.Err()
	}
}

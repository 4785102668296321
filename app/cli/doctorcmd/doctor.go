// Package doctorcmd implements castor doctor, which checks a store or one running broker.
package doctorcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/storecmd"
	"github.com/castor-mq/castor/app/server/daemon"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store"
)

// Run checks a store, or a running broker, and says in words what is wrong.
func Run(ctx context.Context, args []string) error {
	fs := flag.NewFlagSet("castor doctor", flag.ContinueOnError)
	file := fs.String("c", "", "the broker's properties file")
	cli.Long(fs, "c", "config")
	root := fs.String("dir", "", "the store of a stopped broker")
	addr := fs.String("b", "", "a running broker, host:port")
	cli.Long(fs, "b", "address")
	asJSON := cli.JSONFlag(fs)
	if err := cli.Parse(fs, args); err != nil {
		return err
	}
	d := newDiagnosis(*asJSON)
	if *addr != "" {
		if *file+*root != "" {
			fmt.Fprintln(os.Stderr, "warning: -c and -dir are ignored with -b")
		}
		return examineBroker(ctx, *addr, d)
	}
	keys, cfg, err := storecmd.LoadConfig(*file, *root)
	if err != nil {
		return err
	}
	coldProblems := examineColdStore(ctx, keys, cfg.Cold, d)
	in, err := store.Inspect(cfg, vfs.OS{}, func(offset, end int64) {
		d.printf("  read %d of %d MiB\n", offset>>20, end>>20)
	})
	if err != nil {
		if len(coldProblems) > 0 { // A broker that has never run has no store.
			return errors.Join(err, d.verdict(coldProblems))
		}
		return err
	}
	d.addStore(cfg.Root, in)
	if info, err := os.Stat(cfg.Root); err == nil && info.Mode()&0o007 != 0 {
		d.addOpen("every user of this host can read the store (chmod 700 its folders)")
	}
	if *file != "" {
		d.addOpen(daemon.BrokerExposures(*file)...)
	}
	return d.verdict(append(in.Problems, coldProblems...))
}

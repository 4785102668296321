package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cli"
	"github.com/castor-mq/castor/internal/server/serverlog"
	"github.com/castor-mq/castor/store"
)

func runStoreExport(_ context.Context, args []string) error {
	fs := flag.NewFlagSet("castor store export", flag.ContinueOnError)
	file := fs.String("c", "", "the broker's properties file")
	root := fs.String("dir", "", "the store, instead of the one that the file names")
	to := fs.String("to", "", "where to write; without it config in the store, where Java reads it")
	if err := cli.Parse(fs, args); err != nil {
		return err
	}
	keys, cfg, err := loadStoreAndKeys(*file, *root)
	if err != nil {
		return err
	}
	var group groupSettings
	cfg.Converters = append(cfg.Converters, &group)
	if *to == "" {
		*to = filepath.Join(cfg.Root, "config")
	}
	log, err := serverlog.New(os.Stdout, "info", false)
	if err != nil {
		return err
	}
	if err := store.Export(cfg, vfs.OS{}, log.Logger, *to); err != nil {
		return err
	}
	if err := group.compare(os.Stdout, keys, *file); err != nil {
		return fmt.Errorf("metadata written to %s, but %w", *to, err)
	}
	fmt.Printf("metadata written to %s; a Java broker that is started on this store goes on from here\n", *to)
	return nil
}

// loadStoreKeys reads the keys of a broker that is not to run. root may be empty.
func loadStoreKeys(file, root string) (*conf.Broker, error) {
	over := map[string]string{"brokerIP1": "127.0.0.1", "brokerIP2": "127.0.0.1"} // No address is needed.
	if root != "" {
		over["storePathRootDir"] = root
	}
	c, report, err := conf.LoadTolerant[conf.Broker](file, over, os.LookupEnv)
	printFindings(report.Findings)
	return c, err
}

func loadStoreAndKeys(file, root string) (*conf.Broker, store.Config, error) {
	c, err := loadStoreKeys(file, root)
	if err != nil {
		return nil, store.Config{}, err
	}
	cfg, err := broker.StoreConfig(c)
	return c, cfg, err
}

// runDoctor checks a store, or a running broker, and says in words what is wrong.
func runDoctor(ctx context.Context, args []string) error {
	fs := flag.NewFlagSet("castor doctor", flag.ContinueOnError)
	file := fs.String("c", "", "the broker's properties file")
	root := fs.String("dir", "", "the store of a stopped broker")
	addr := fs.String("b", "", "a running broker, host:port")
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
	keys, cfg, err := loadStoreAndKeys(*file, *root)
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
		if keys, _, err := load[conf.Broker](&serverFlags{file: *file}); err == nil {
			d.addOpen(exposures(keys)...)
		}
	}
	return d.verdict(append(in.Problems, coldProblems...))
}

// Package storecmd implements castor store, whose subcommands work on a stopped broker's store.
package storecmd

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/daemon"
	"github.com/castor-mq/castor/app/server/serverlog"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store"
)

// Export writes a store's metadata as the files of a Java broker.
func Export(_ context.Context, args []string) error {
	fs := flag.NewFlagSet("castor store export", flag.ContinueOnError)
	file := fs.String("c", "", "the broker's properties file")
	cli.Long(fs, "c", "config")
	root := fs.String("dir", "", "the store, instead of the one that the file names")
	to := fs.String("to", "", "where to write; without it config in the store, where Java reads it")
	if err := cli.Parse(fs, args); err != nil {
		return err
	}
	keys, cfg, err := LoadConfig(*file, *root)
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
	daemon.PrintFindings(report.Findings)
	return c, err
}

// LoadConfig reads the keys of a broker that is not to run, and those of its store.
func LoadConfig(file, root string) (*conf.Broker, store.Config, error) {
	c, err := loadStoreKeys(file, root)
	if err != nil {
		return nil, store.Config{}, err
	}
	cfg, err := broker.StoreConfig(c)
	return c, cfg, err
}

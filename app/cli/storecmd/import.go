package storecmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/serverlog"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/store/dledger"
	"github.com/castor-mq/castor/store/owner"
)

const importUsage = "castor store import -c FILE -from DIR|-to DIR: convert a DLedger store of Apache RocketMQ"

// Import converts a DLedger store of Apache RocketMQ.
func Import(ctx context.Context, args []string) error {
	fs := flag.NewFlagSet("castor store import", flag.ContinueOnError)
	file := fs.String("c", "", "the broker's properties file")
	cli.Long(fs, "c", "config")
	from := fs.String("from", "", "the DLedger store, if it was moved away from storePathRootDir")
	to := fs.String("to", "", "the new store, if it is not to be at the paths of the file")
	tail := fs.Bool("tail", false, "also import the last entries, which are not known to be committed")
	if err := cli.Parse(fs, args); err != nil {
		return err
	}
	if *file == "" || *from+*to == "" {
		return errors.New("usage: " + importUsage)
	}
	c, err := loadStoreKeys(*file, "")
	if err != nil {
		return err
	}
	source := importSource(c, cmp.Or(*from, c.StorePathRootDir))
	source.Tail = *tail
	if *to != "" {
		c.StorePathRootDir = *to
		c.StorePathCommitLog = filepath.Join(*to, "commitlog")
		c.ReadOnlyCommitLogStorePaths = ""
	}
	cfg, err := broker.StoreConfig(c)
	if err != nil {
		return err
	}
	log, err := serverlog.New(os.Stdout, "info", false)
	if err != nil {
		return err
	}
	logDirs, _ := cfg.LogDirs()
	giveBack := owner.Keep(append([]string{cfg.Root}, logDirs...)...)
	result, err := dledger.Import(ctx, source, cfg, log.Logger)
	if err != nil {
		return err
	}
	if err := giveBack(); err != nil {
		return err
	}
	fmt.Printf("imported %d records of %d queues: storePathRootDir=%s storePathCommitLog=%s\n",
		result.Records, result.Queues, cfg.Root, c.StorePathCommitLog)
	fmt.Println("start this broker first, and then the other members with empty stores")
	if result.Skipped > 0 {
		fmt.Fprintf(os.Stderr, "warning: %d records at the end are not known to be committed and were left out. "+
			"If this member was killed or was not the leader, they may have been acknowledged: "+
			"empty the new store and repeat with -tail\n", result.Skipped)
	}
	return nil
}

// importSource returns the paths of a store whose root has moved. Folders outside it have not.
func importSource(c *conf.Broker, root string) dledger.Options {
	moved := func(path string) string {
		if rel, err := filepath.Rel(c.StorePathRootDir, path); err == nil && filepath.IsLocal(rel) {
			return filepath.Join(root, rel)
		}
		return path
	}
	o := dledger.Options{Root: root, SelfID: c.DLegerSelfId}
	for _, dir := range slices.Concat(c.CommitLogDirs()) {
		if dir = filepath.Clean(moved(dir)); !slices.Contains(o.CommitLogDirs, dir) {
			o.CommitLogDirs = append(o.CommitLogDirs, dir)
		}
	}
	for dir := range strings.SplitSeq(c.StorePathDLedgerCommitLog, ",") {
		if dir = strings.TrimSpace(dir); dir != "" {
			o.DataDirs = append(o.DataDirs, moved(dir))
		}
	}
	return o
}

// Package dledger converts stores that Apache RocketMQ wrote in DLedger mode.
//
//	dledger.go  recognizing such a store
//	import.go   the steps of an import
//	source.go   the files of the old store, which are only read
//	scan.go     the format of its log
//	queues.go   the ends of its consume queues
//	writer.go   the new log
//	target.go   the folders of the new store
//
// Package voter runs the elections of a group that is configured with DLedger's keys.
package dledger

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// CheckStore returns an error if a broker's store needs an import, or holds an unfinished one.
func CheckStore(fsys vfs.FS, c *conf.Broker) error {
	root := c.StorePathRootDir
	exists := func(path ...string) bool {
		_, err := fsys.Stat(filepath.Join(path...))
		return err == nil
	}
	if exists(root, markerFile) {
		return fmt.Errorf("castor store import into %s has not finished: wait for it, or run it again", root)
	}
	// In other modes the folder may be a leftover, or belong to a Java controller.
	usedInOtherMode := func() bool { return exists(root, "state.db") || exists(c.StorePathEpochFile) }
	if !c.EnableDLegerCommitLog && usedInOtherMode() {
		return nil
	}
	if dirs := memberDirs(fsys, root); len(dirs) > 0 {
		return fmt.Errorf("%s holds a DLedger log of Apache RocketMQ: move the store aside on every member, "+
			"and on the last leader only run: %v",
			dirs[0], cmdline.Build("castor store import -c %s -from OLD_STORE", c.BrokerConfigPath))
	}
	return nil
}

// memberDirs returns the folders dledger-ID of a store that hold a log.
func memberDirs(fsys vfs.FS, root string) (dirs []string) {
	entries, _ := fsys.ReadDir(root) // Opening the store reports a folder that cannot be read.
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "dledger-") {
			continue
		}
		dir := filepath.Join(root, e.Name())
		data, _ := fsys.ReadDir(filepath.Join(dir, "data"))
		index, _ := fsys.ReadDir(filepath.Join(dir, "index"))
		if len(data)+len(index) > 0 {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

package hostcmd

import (
	"errors"
	"path/filepath"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/storage/owner"
	"github.com/castor-mq/castor/internal/storage/savedfile"
)

// recordSaved tells the broker of a store, which must not run, of new files.
func recordSaved(root string, paths []string) error {
	err := savedfile.Open(vfs.OS{}, root).Refresh(paths...)
	return errors.Join(err, owner.Share(root, append(paths, filepath.Join(root, savedfile.BookFile))...))
}

// listWaiting names the saved files that wait, and lets the broker read those that root has written.
func (t *tool) listWaiting(keys *conf.Broker) {
	files := savedfile.Open(vfs.OS{}, keys.StorePathRootDir).Look()
	for _, f := range files {
		if f.Trouble != "" { // Such a path may be any file's.
			t.printf("%s waits, but %s.", f.Path, f.Trouble)
		} else if err := owner.Share(keys.StorePathRootDir, f.Path); err != nil {
			t.printf("%s waits, but the broker may be unable to read it: %v.", f.Path, err)
		} else {
			t.printf("%s waits, with %d of the saved messages.", f.Path, f.Messages)
		}
	}
	if len(files) > 0 {
		t.printf("Once the broker runs, castor site resend sends the saved messages of all hosts.")
	}
}

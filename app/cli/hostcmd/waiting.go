package hostcmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/owner"
	"github.com/castor-mq/castor/store/savedfile"
)

// recordSaved tells the broker of a store, which must not run, of new files.
func recordSaved(root string, paths []string) error {
	err := savedfile.Open(vfs.OS{}, root).Refresh(paths...)
	return errors.Join(err, owner.Share(root, append(paths, filepath.Join(root, savedfile.ListFile))...))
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

func newTail(group string, levels []time.Duration, dir string) *savedfile.Tail {
	delayOf := func(level int) time.Duration { return levels[min(level, len(levels))-1] }
	return savedfile.NewTail(privateFiles{}, dir, group, delayOf)
}

// privateFiles creates files that only their owner can read, because their folder may be anybody's.
type privateFiles struct{ vfs.OS }

func (p privateFiles) Create(path string) (vfs.File, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	_ = f.Close() // Nothing was written.
	return p.Open(path)
}

// describeTail says what was saved of a log from an offset on.
func describeTail(t *savedfile.Tail, from int64) string {
	text := "This store has no message to send that the revived site lacks."
	if t.Sent.Exists() && from == unknownFork {
		text = fmt.Sprintf("The end of the shared log is unknown, so all messages of this store are in %v.\n"+
			"castor site resend leaves out those that the cluster still has, but sends those that have expired there. "+
			"Prefer the file of another host of this site.", &t.Sent)
	} else if t.Sent.Exists() {
		text = fmt.Sprintf("The messages that the revived site lacks are in %v.", &t.Sent)
	}
	if t.Undecided.Exists() {
		text += fmt.Sprintf("\nThe half messages of open transactions are in %v.", &t.Undecided)
	}
	if t.Damaged > 0 {
		text += fmt.Sprintf("\nWarning: the log was unreadable in %d places. The file of another host may have those "+
			"messages.", t.Damaged)
	}
	return text
}

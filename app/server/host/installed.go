package host

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"go.uber.org/zap"
)

// The script install puts markFile into the data folder, and writes that folder's path into a note beside the
// host's file. A noted folder without the mark is the empty mount point of a missing disk.
const (
	markFile   = "installed"
	noteSuffix = ".installed"
)

// checkInstalled fails if the disk of the data folder is missing. It precedes every write to that folder.
func (f *File) checkInstalled(log *zap.Logger) error {
	note := filepath.Join(f.dir, filepath.Base(f.name)+noteSuffix)
	text, err := os.ReadFile(note)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return explainPermission(err)
	}
	// A damaged note still says that the host was installed.
	noted := strings.TrimSpace(string(text))
	if filepath.IsAbs(noted) && filepath.Clean(noted) != filepath.Clean(f.DataDir) {
		log.Warn("install has marked another folder than dataDir, so a missing disk would not be noticed; "+
			"run install again", zap.String("note", note), zap.String("dataDir", f.DataDir))
		return nil
	}
	_, err = os.Stat(filepath.Join(f.DataDir, markFile))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the disk of %s seems to be missing, because that folder lacks the file %q; mount the disk; "+
			"only if its data is lost, run this host's script install again", f.DataDir, markFile)
	}
	return explainPermission(err)
}

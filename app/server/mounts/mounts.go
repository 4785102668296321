// Package mounts keeps a server from starting empty while the disk of its data is not mounted.
//
// At each start, a server notes on another disk which mounts lead to its data folder. If the data
// is absent at a later start, the note tells a missing disk from a deleted store or a new disk.
// A replica also keeps there which stores it has held.
package mounts

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// Variable names the folder of the notes. The value off disables the check.
const Variable = "CASTOR_MOUNTS_DIR"

// GuardBroker is Guard for a broker's store.
func GuardBroker(cfg *conf.Broker, log *zap.Logger) error {
	return Guard(filepath.Join(cfg.StorePathRootDir, "castor.checkpoint"), log)
}

// GuardController is Guard for a controller's store.
func GuardController(cfg *conf.Controller, log *zap.Logger) error {
	return Guard(filepath.Join(cfg.ControllerStorePath, "raft.db"), log)
}

// GuardNamesrv is Guard for a name server's folder. Its witness holds the owners of the broker names.
func GuardNamesrv(cfg *conf.Namesrv, log *zap.Logger) error {
	return Guard(cfg.KvConfigPath+".owners", log)
}

// Guard fails if the disk of a data folder is missing, and otherwise notes where that folder lies.
// The witness is a file that the server keeps in it. Guard must precede every write to the folder.
func Guard(witness string, log *zap.Logger) error {
	return guard{folders: noteFolders(), locate: locate, log: log}.run(witness)
}

// MarkFile returns the path among the notes at which a broker keeps its identity.Mark, or "" if
// there is none. It does not depend on the path of the store, which is what the mark guards.
func MarkFile(cfg *conf.Broker) string {
	name := "broker-" + NoteName(fmt.Sprint(cfg.BrokerClusterName, "#", cfg.BrokerName, "#", cfg.ListenPort))
	for _, folder := range noteFolders() {
		if os.MkdirAll(folder, 0o700) == nil && checkOwner(folder) == nil {
			return filepath.Join(folder, name)
		}
	}
	return ""
}

// NoteName returns the name of the note for a witness with an absolute path.
func NoteName(witness string) string { return fmt.Sprintf("%.12x", sha256.Sum256([]byte(witness))) }

// noteFolders returns the folders that may hold notes. The home folder is often on the data disk.
func noteFolders() []string {
	switch dir := os.Getenv(Variable); dir {
	case "off":
		return nil
	case "":
		spare := fmt.Sprint("/var/tmp/castor-mounts-", os.Geteuid())
		if home, err := os.UserHomeDir(); err == nil {
			return []string{filepath.Join(home, ".castor", "mounts"), spare}
		}
		return []string{spare}
	default:
		return []string{dir}
	}
}

// guard keeps each note in a subfolder that is named after the mount point, so that one command
// forgets a disk for all servers.
type guard struct {
	folders []string
	locate  func(path string) place
	log     *zap.Logger
}

// note is the content of a note's file.
type note struct {
	Data string `json:"data"` // For the operator.
	place
}

func (g guard) run(witness string) error {
	witness, err := filepath.Abs(witness)
	if err != nil || len(g.folders) == 0 {
		return err
	}
	data := filepath.Dir(witness)
	now := g.locate(data)
	name := NoteName(witness)
	_, err = os.Stat(witness)
	isEmpty := errors.Is(err, fs.ErrNotExist)
	notes := g.find(name)
	for _, path := range notes {
		noted, err := read(path)
		switch {
		case err != nil:
			g.log.Warn("a note of the data folder's disk is unreadable, and is replaced",
				zap.String("note", path), zap.Error(err))
		case !noted.isMissing(now, g.locate(noted.disk())):
		case isEmpty:
			return fmt.Errorf("the disk that held %s is not mounted at %s, so this server would start empty; "+
				"mount that disk or its replacement; only to start anew without it, run %v",
				data, noted.disk(), cmdline.Build("rm -r %s", filepath.Dir(path)))
		default:
			g.log.Warn("the disk that held the data folder is not mounted, but the folder has data; "+
				"unless you have moved it, stop this server and mount the disk",
				zap.String("folder", data), zap.String("mountPoint", noted.disk()))
		}
	}
	kept, err := g.write(name, note{data, now})
	if err != nil {
		g.log.Warn("cannot note the disk of the data folder, so a start without it may go unnoticed; set "+
			Variable+" to a writable folder on another disk", zap.String("folder", data), zap.Error(err))
	}
	for _, path := range notes {
		if path != kept { // A note that stays is checked again, and removed by a later start.
			_ = os.Remove(path)
			_ = os.Remove(filepath.Dir(path))
		}
	}
	return nil
}

// find returns the paths of the notes with a name.
func (g guard) find(name string) (paths []string) {
	for _, folder := range g.folders {
		if checkOwner(folder) != nil {
			continue
		}
		disks, _ := os.ReadDir(folder) // write reports a folder that is unusable.
		for _, disk := range disks {
			path := filepath.Join(folder, disk.Name(), name)
			if _, err := os.Stat(path); err == nil {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

func read(path string) (n note, _ error) {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &n)
	}
	if err == nil && len(n.Mounts) == 0 {
		err = errors.New("it names no mount point")
	}
	return n, err
}

// write stores a note in the first folder that would outlast the disk, and returns its path. It
// stores none for a disk that cannot be missing.
func (g guard) write(name string, n note) (path string, failures error) {
	if n.isSystems() {
		return "", nil
	}
	text, err := json.Marshal(n)
	if err != nil {
		return "", err
	}
	for _, folder := range g.folders {
		path = filepath.Join(folder, url.PathEscape(n.disk()[1:]), name)
		if slices.Contains(g.locate(folder).Mounts, n.disk()) {
			err = fmt.Errorf("%s is on the same disk", folder)
		} else if err = writeNote(folder, path, text); err == nil {
			return path, nil
		}
		failures = errors.Join(failures, err)
	}
	return "", failures
}

// writeNote leaves an unchanged note alone, so that a full system disk does not matter.
func writeNote(folder, path string, text []byte) error {
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	if err := checkOwner(folder); err != nil {
		return err
	}
	if old, _ := os.ReadFile(path); slices.Equal(old, text) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	disk := vfs.OS{}
	return errors.Join(disk.WriteFileAtomic(path, text), disk.SyncDir(folder), disk.SyncDir(filepath.Dir(folder)))
}

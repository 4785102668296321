package unsupported

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// OverrideKey is the configuration key that lets a take-over go on.
const OverrideKey = "takeOverDespiteLosses"

// maxNames bounds the names in the report of one feature.
const maxNames = 1000

// ErrLosses stops a take-over.
var ErrLosses = errors.New("cannot take over the data: features of Apache RocketMQ are in use that Castor lacks")

// Losses collects what a take-over would hide. The zero value is empty.
type Losses struct {
	found map[*Feature]map[string]bool
}

func (l *Losses) add(f *Feature, format string, name string) {
	if f == nil {
		return
	}
	if l.found == nil {
		l.found = map[*Feature]map[string]bool{}
	}
	if l.found[f] == nil {
		l.found[f] = map[string]bool{}
	}
	l.found[f][fmt.Sprintf(format, name)] = true
}

// AddMasterKey examines a key of a Java master.
func (l *Losses) AddMasterKey(key, value string) {
	l.add(find(func(f *Feature) bool { return matches(f.MasterKeys, key, value) }), "key %s", key)
}

// AddMasterTopic examines the configuration of a Java master's topic for what its slave cannot copy.
func (l *Losses) AddMasterTopic(name string, attributes map[string]string) {
	for key, value := range attributes {
		l.add(find(func(f *Feature) bool { return matches(f.MasterAttributes, key, value) }), "topic %q", name)
	}
}

// AddFiles examines the store at root, which it only reads. An error means that a part is unknown.
func (l *Losses) AddFiles(fsys vfs.FS, root string) (failures error) {
	list := func(path ...string) []fs.DirEntry {
		entries, err := fsys.ReadDir(filepath.Join(root, filepath.Join(path...)))
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			failures = errors.Join(failures, err)
		}
		return entries
	}
	for i := range Features {
		f := &Features[i]
		for _, dir := range f.Databases {
			if slices.ContainsFunc(list(dir), holdsRocksDBData) {
				l.add(f, "folder %s", dir)
			}
		}
		if f.TopicFile != "" {
			l.addTopicFile(f, fsys, root)
		}
	}
	return failures
}

// holdsRocksDBData reports whether a file is a table or a write-ahead log with content. Every Java
// broker since 5.4 creates an empty database.
func holdsRocksDBData(e fs.DirEntry) bool {
	ext := filepath.Ext(e.Name())
	isTableOrLog := ext == ".sst" || ext == ".log"
	if e.IsDir() || !isTableOrLog {
		return false
	}
	info, err := e.Info()
	return err != nil || info.Size() > 0
}

// addTopicFile names the topics of a file and of its backup, or else the file itself.
func (l *Losses) addTopicFile(f *Feature, fsys vfs.FS, root string) {
	for _, name := range []string{f.TopicFile, f.TopicFile + ".bak"} {
		data, err := fsys.ReadFile(filepath.Join(root, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		var file struct {
			Topics map[string]struct{} `json:"topicMetadataTable"`
		}
		if err != nil || fastjson.UnmarshalTrusted(data, &file) != nil || len(file.Topics) == 0 {
			l.add(f, "file %s", name)
		}
		for topic := range file.Topics {
			l.add(f, "topic %q", topic)
		}
	}
}

// Lines describes the losses, with a line for each feature.
func (l *Losses) Lines() (lines []string) {
	for i := range Features {
		f := &Features[i]
		names := slices.Sorted(maps.Keys(l.found[f]))
		if n := len(names); n > maxNames {
			names = append(names[:maxNames], fmt.Sprintf("and %d more", n-maxNames))
		}
		if len(names) > 0 {
			lines = append(lines, fmt.Sprintf("%s: %s: %s", f.Name, f.Loss, strings.Join(names, ", ")))
		}
	}
	return lines
}

// Refusal returns an error that wraps ErrLosses, or nil if nothing would be lost.
func (l *Losses) Refusal() error {
	if len(l.found) == 0 {
		return nil
	}
	return fmt.Errorf("%w:\n- %s\nnothing was changed; set %s=true to go on without them",
		ErrLosses, strings.Join(l.Lines(), "\n- "), OverrideKey)
}

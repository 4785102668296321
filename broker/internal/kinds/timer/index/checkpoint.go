package index

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/projection/digest"
)

const (
	manifestFile = "manifest"
	runSuffix    = ".run"
	// mergeRatio is the least factor by which a run is larger than all newer data.
	mergeRatio = 2
)

// manifest names the runs of a checkpoint. It is stored as JSON, followed by a checksum.
type manifest struct {
	LastRun int64
	Runs    []runInfo
	Summary any
}

// Open loads the last checkpoint in dir, if any, and decodes the caller's part of it into summary.
func (x *Index) Open(fsys vfs.FS, dir string, summary any) error {
	x.files.Lock()
	x.fs = fsys
	x.dir = dir
	x.files.Unlock()
	data, err := fsys.ReadFile(x.path(manifestFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		data, err = stripChecksum(data)
	}
	m := manifest{Summary: summary}
	if err == nil {
		err = json.Unmarshal(data, &m)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", x.path(manifestFile), err)
	}
	x.lastRun = m.LastRun
	for _, info := range m.Runs {
		r := &run{runInfo: info}
		r.file, err = fsys.Open(x.path(info.Name))
		if err == nil {
			x.mu.Lock()
			x.runs = append(x.runs, r)
			x.mu.Unlock()
			err = r.load()
		}
		if err != nil {
			return errors.Join(err, x.Close())
		}
	}
	return nil
}

// Missing returns the path of a run that another program has removed or replaced, or "".
func (x *Index) Missing() string {
	x.files.RLock()
	defer x.files.RUnlock()
	x.mu.Lock()
	runs := x.runs
	x.mu.Unlock()
	for _, r := range runs {
		if path := x.path(r.Name); vfs.Displaced(x.fs, path, r.file) {
			return path
		}
	}
	return ""
}

// Checkpoint captures the set. The returned function stores it and the summary atomically.
func (x *Index) Checkpoint(summary any) func() error {
	runs, tables := x.freeze()
	return func() error {
		first := End
		if err := new(merger).each(sourcesOf(runs, tables), Key{}, func(e Entry) bool {
			if !e.tombstone {
				first = e.Key
			}
			return e.tombstone
		}); err != nil {
			return err
		}
		keep, merge := planMerge(runs, tables, first)
		return x.commit(keep, len(tables), summary, func(w io.Writer) error {
			return writeMerged(w, sourcesOf(merge, tables), first)
		})
	}
}

// planMerge cuts the runs off before the first pending timer, and selects those to be rewritten.
func planMerge(runs []*run, tables []*memtable, first Key) (keep, merge []*run) {
	for _, r := range runs {
		trimmed := *r
		trimmed.From = r.clamp(first)
		if trimmed.liveBlocks() > 0 {
			keep = append(keep, &trimmed)
		}
	}
	blocks := 0
	for _, m := range tables {
		blocks += m.blocksFrom(first)
	}
	n := len(keep)
	for ; n > 0 && keep[n-1].liveBlocks() < mergeRatio*blocks; n-- {
		blocks += keep[n-1].liveBlocks()
	}
	return keep[:n:n], keep[n:]
}

// Snapshot captures the set. The returned function streams it.
func (x *Index) Snapshot() func(io.Writer) error {
	runs, tables := x.freeze()
	return func(w io.Writer) error { return writeMerged(w, sourcesOf(runs, tables), Key{}) }
}

// Digest captures the set. The returned function sums up the keys of its timers, and so reads all files.
func (x *Index) Digest() func() (uint64, error) {
	runs, tables := x.freeze()
	return func() (sum uint64, _ error) {
		err := new(merger).each(sourcesOf(runs, tables), Key{}, func(e Entry) bool {
			if !e.tombstone {
				sum += digest.Of(nil, e.DueMs, e.Phy)
			}
			return true
		})
		return sum, err
	}
}

// Install durably replaces the set with a snapshot.
func (x *Index) Install(snapshot io.Reader, summary any) error {
	_, tables := x.freeze()
	return x.commit(nil, len(tables), summary, func(w io.Writer) error {
		_, err := io.Copy(w, snapshot)
		return err
	})
}

// commit writes a checkpoint that consists of the given runs and a new one.
func (x *Index) commit(runs []*run, tables int, summary any, fill func(io.Writer) error) error {
	r, err := x.createRun(fill)
	if err != nil {
		return err
	}
	if r != nil {
		runs = append(runs, r)
	}
	// Readers switch first, which frees the memtables even if the manifest cannot be written. The
	// old files remain until a manifest without them is durable.
	if err := x.replace(runs, tables); err != nil {
		return err
	}
	m := manifest{LastRun: x.lastRun, Summary: summary}
	for _, r := range runs {
		m.Runs = append(m.Runs, r.runInfo)
	}
	data, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if err := x.fs.WriteFileAtomic(x.path(manifestFile), appendChecksum(data)); err != nil {
		return err
	}
	return x.removeUnused(runs)
}

// createRun writes a durable run file. It returns nil if fill writes nothing.
func (x *Index) createRun(fill func(io.Writer) error) (_ *run, err error) {
	x.lastRun++
	r := &run{runInfo: runInfo{Name: fmt.Sprintf("%012d%s", x.lastRun, runSuffix)}}
	r.file, err = x.fs.Create(x.path(r.Name))
	if err != nil {
		return nil, err
	}
	if err = fill(io.NewOffsetWriter(r.file, 0)); err == nil {
		r.Size, err = r.file.Size()
	}
	if err == nil && r.Size > 0 {
		if err = errors.Join(r.file.SyncData(), x.fs.SyncDir(x.dir), r.load()); err == nil {
			return r, nil
		}
	}
	return nil, errors.Join(err, r.file.Close(), x.fs.Remove(x.path(r.Name)))
}

func (x *Index) removeUnused(runs []*run) error {
	files, err := x.fs.ReadDir(x.dir)
	for _, f := range files {
		if strings.HasSuffix(f.Name(), runSuffix) && !hasRun(runs, f.Name()) {
			err = errors.Join(err, x.fs.Remove(x.path(f.Name())))
		}
	}
	return err
}

func hasRun(runs []*run, name string) bool {
	return slices.ContainsFunc(runs, func(r *run) bool { return r.Name == name })
}

func (x *Index) path(name string) string { return filepath.Join(x.dir, name) }

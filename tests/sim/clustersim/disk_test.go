package clustersim

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
)

const (
	bootIDFile  = "/proc/sys/kernel/random/boot_id"
	identityDir = "/identity"
	ampleSpace  = 1 << 40
)

// disk holds the files of one server. bbolt maps its files, so those are in the real directory root
// while the server runs. All others are in mem, under the same path.
type disk struct {
	root string
	size int64
	mem  *vfs.Mem
	// boltFiles holds the content of the real directory while the server is down.
	boltFiles map[string][]byte
	// sound is the offset up to which a power loss has left the log unchanged. It counts until the
	// next start, which cuts the log.
	sound int64
}

func newDisk(root string, size int64) *disk {
	d := &disk{root: root, size: size, mem: vfs.NewMem(clock.Real{}), sound: math.MaxInt64}
	d.mem.SetFree(size)
	d.reboot()
	return d
}

func (d *disk) reboot() { d.put(bootIDFile, fmt.Append(nil, rand.Uint64())) }

// put writes a file and makes it durable with its directories.
func (d *disk) put(path string, data []byte) {
	must(d.mem.MkdirAll(filepath.Dir(path)))
	if d.mem.WriteFileAtomic(path, data) != nil { // The disk is full, and stays so.
		d.mem.SetFree(ampleSpace)
		must(d.mem.WriteFileAtomic(path, data))
		d.mem.SetFree(0)
	}
	for dir := filepath.Dir(path); dir != "/"; dir = filepath.Dir(dir) {
		must(d.mem.SyncDir(filepath.Dir(dir)))
	}
}

// mount puts the bbolt files in place for a start.
func (d *disk) mount() {
	must(os.RemoveAll(d.root))
	must(os.MkdirAll(d.root, 0o700))
	for name, data := range d.boltFiles {
		must(os.MkdirAll(filepath.Dir(filepath.Join(d.root, name)), 0o700))
		must(os.WriteFile(filepath.Join(d.root, name), data, 0o600))
	}
	d.put(filepath.Join(filepath.Dir(d.root), "mounted"), nil)
	d.put(identityDir+"/mounted", nil)
	d.sound = math.MaxInt64
}

// readBoltFiles returns the content of the real directory. The server must not be writing.
func (d *disk) readBoltFiles() map[string][]byte {
	files, dir := map[string][]byte{}, os.DirFS(d.root)
	must(fs.WalkDir(dir, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[name], err = fs.ReadFile(dir, name)
		}
		return err
	}))
	return files
}

// files returns the content of the store of a server that is down, by relative path.
func (d *disk) files() map[string][]byte {
	files := map[string][]byte{}
	for name, data := range d.boltFiles {
		files[name] = bytes.Clone(data)
	}
	for dirs := []string{""}; len(dirs) > 0; dirs = dirs[1:] {
		entries, _ := d.mem.ReadDir(filepath.Join(d.root, dirs[0])) // It is missing before the first start.
		for _, entry := range entries {
			if name := filepath.Join(dirs[0], entry.Name()); entry.IsDir() {
				dirs = append(dirs, name)
			} else if data, err := d.mem.ReadFile(filepath.Join(d.root, name)); err == nil {
				files[name] = data
			}
		}
	}
	return files
}

// replace changes one of those files. If data is nil, it removes the file.
func (d *disk) replace(name string, data []byte) {
	switch _, bolt := d.boltFiles[name]; {
	case bolt && data == nil:
		delete(d.boltFiles, name)
	case bolt:
		d.boltFiles[name] = data
	default:
		must(d.mem.Remove(filepath.Join(d.root, name)))
		if data != nil {
			d.put(filepath.Join(d.root, name), data)
		}
	}
}

// overwrite changes bytes of a file in place, as a failing medium would. Retention may have deleted it.
func (d *disk) overwrite(path string, at int64, data []byte) {
	if f, err := d.mem.Open(path); err == nil {
		if _, err = f.WriteAt(data, at); !vfs.NoSpace(err) {
			must(err)
		}
		must(errors.Join(f.SyncData(), f.Close()))
	}
}

// losePower drops some or all of the writes that were not synced.
func (d *disk) losePower(rng *rand.Rand, mode vfs.CrashMode) {
	before := d.log()
	d.mem = d.mem.CrashClone(rng, mode)
	d.sound = int64(commonPrefix(before, d.log()))
	d.reboot()
}

// copyIdentity replaces the files on the disk for id files with those of from.
func (d *disk) copyIdentity(from *disk) {
	must(d.mem.RemoveAll(identityDir))
	entries, _ := from.mem.ReadDir(identityDir) // It is missing before the first start.
	for _, entry := range entries {
		path := filepath.Join(identityDir, entry.Name())
		data, err := from.mem.ReadFile(path)
		must(err)
		d.put(path, data)
	}
}

func (d *disk) segment(offset int64) string {
	return filepath.Join(d.root, "commitlog", fmt.Sprintf("%020d", offset-offset%segmentSize))
}

// segments returns the first offsets of the log's files.
func (d *disk) segments() (bases []int64) {
	entries, _ := d.mem.ReadDir(filepath.Dir(d.segment(0))) // It is missing before the first start.
	for _, entry := range entries {
		if base := segmentOf(entry.Name()); base >= 0 {
			bases = append(bases, base)
		}
	}
	return bases
}

// start returns the offset below which retention has deleted the log.
func (d *disk) start() int64 {
	if bases := d.segments(); len(bases) > 0 {
		return bases[0]
	}
	return 0
}

// percentUsed rounds up, as the broker does.
func (d *disk) percentUsed() int64 {
	total, free, err := d.mem.Usage("/")
	must(err)
	return 100 - 100*free/total
}

// log returns the CommitLog up to the end of the last whole record that follows only whole ones.
func (d *disk) log() (log []byte) {
	for {
		data, _ := d.mem.ReadFile(d.segment(int64(len(log)))) // A missing segment ends the log.
		for at := 0; !message.IsBlank(data[at:]); {
			var record message.View
			offset := int64(len(log) + at)
			if record.Parse(data[at:]) != nil || record.Verify(offset) != nil || offset+int64(record.Size()) > d.sound {
				return append(log, data[:at]...)
			}
			at += record.Size()
		}
		log = append(log, data...)
	}
}

// holds reports whether the log has the record of an acknowledged message, or begins after it.
func (d *disk) holds(m *sent) bool { return d.stores(m) || m.Position < d.start() }

// stores reports whether the record of an acknowledged message is in the log's files.
func (d *disk) stores(m *sent) bool {
	f, err := d.mem.Open(d.segment(m.Position))
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	must(err)
	defer f.Close()
	buf := make([]byte, 512+m.size)
	n, _ := f.ReadAt(buf, m.Position%segmentSize) // The segment may end sooner.
	return startsWithRecord(buf[:n], m.name)
}

func logHolds(log []byte, m *sent) bool {
	return m.Position < int64(len(log)) && startsWithRecord(log[m.Position:], m.name)
}

func startsWithRecord(data []byte, name string) bool {
	var record message.View
	return record.Parse(data) == nil && workload.NameOf(record.Body()) == name
}

func commonPrefix(a, b []byte) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// must panics on a failure of the simulation's own means.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

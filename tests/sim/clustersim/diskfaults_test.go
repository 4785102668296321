package clustersim

import (
	"context"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting/code"
)

// diskTrouble is a fault that lasts in some operations of a disk.
type diskTrouble struct {
	ops   []vfs.Op
	hangs bool // Otherwise the operations fail.
	until time.Time
}

// beforeIO is called before each operation of a process on its disk.
func (s *sim) beforeIO(p *process, op vfs.Op, path string, size int64) error {
	s.delayIO(p, op, size)
	if t := p.trouble.Load(); t != nil && time.Now().Before(t.until) &&
		slices.Contains(t.ops, op) && path != bootIDFile {
		p.troubled.Store(true)
		if !t.hangs {
			return syscall.EIO
		}
		for time.Now().Before(t.until) && !p.dead.Load() {
			time.Sleep(min(50*time.Millisecond, time.Until(t.until)))
		}
	}
	if p.dead.Load() {
		return syscall.EIO
	}
	if op == vfs.OpRemove {
		s.removing(p.server, path)
	}
	return nil
}

func (s *sim) diskErrorFault() { s.troubleDisk(false) }

func (s *sim) diskHangFault() { s.troubleDisk(true) }

// troubleDisk makes some operations of a replica's disk fail or hang for a while.
func (s *sim) troubleDisk(hangs bool) {
	syncs := []vfs.Op{vfs.OpSyncData, vfs.OpSyncDir}
	writes := []vfs.Op{vfs.OpWriteAt, vfs.OpAllocate, vfs.OpTruncate, vfs.OpCreate, vfs.OpRename}
	all := slices.Concat(syncs, writes, []vfs.Op{vfs.OpOpen, vfs.OpReadAt, vfs.OpReadFile, vfs.OpRemove})
	b, d := pick(s.rng, s.master(), s.anyBroker()), s.duration()
	t := &diskTrouble{pick(s.rng, syncs, writes, all, []vfs.Op{pick(s.rng, all...)}), hangs, time.Now().Add(d)}
	s.event("the disk of %s is in trouble for %v in %q, and hangs: %t", b, d, t.ops, hangs)
	b.trouble.Store(t)
	// Other faults meet a process only while it is idle. This one ends it in the middle of its writes, and
	// the next one in the middle of its recovery.
	if hangs && s.rng.IntN(3) == 0 {
		for range 2 {
			s.after(between(s.rng, 0, d), func() { s.crash(b) })
		}
	}
	s.after(d, func() {
		var restart bool
		s.locked(func() {
			s.exerciseLocked(survivesDisk)
			restart = !hangs && b.process.troubled.Load() && (s.fixed || s.replicas == 1)
		})
		if restart { // Only a broker that controllers can replace exits by itself.
			s.crash(b)
		}
	})
}

// crash ends a replica, by a power loss if the run allows one, and starts it again.
func (s *sim) crash(b *server) {
	if s.syncFlush || !s.lossless {
		s.release(s.cutPower(s.crashMode, b)...)
		return
	}
	s.kill(b)
	s.release(b)
}

// canSpoil reports whether two replicas have a copy of everything, whatever happens to a third.
func (t topology) canSpoil() bool {
	return t.lossless && t.replicas > 2 && !t.dledger && t.level == 0 && t.copies == 0
}

// victim returns the one replica whose store a lossless run may spoil. It is made master later, so that
// consumers meet what it holds.
func (s *sim) victim() *server {
	if s.spoiled == nil {
		b := pick(s.rng, s.master(), s.anyBroker())
		if s.fixed {
			b = s.brokers[1]
		}
		s.locked(func() { s.spoiled = b })
	}
	if b := s.spoiled; !s.fixed {
		s.after(4*time.Second+s.duration(), func() { s.switchTo(b) })
	}
	return s.spoiled
}

// age lets the first segment expire on every replica, and reports whether it has gone. The topics and
// consumer groups can then no longer be rebuilt from the log.
func (s *sim) age() bool {
	for range 3 {
		s.work.SendTo(s.operator.admin.Client, s.master().addr, bulk)
	}
	reserve := func(hours string) {
		for _, b := range s.brokers {
			_, err := s.operator.admin.UpdateBrokerConfig(context.Background(), b.addr, "fileReservedTime", hours)
			must(err)
		}
	}
	reserve("0")
	defer reserve("72")
	return s.await(recoveryTime, func() bool {
		young := filter(s.brokers, func(b *server) bool { return b.disk.start() == 0 })
		for _, b := range young {
			must(s.operator.admin.Do(context.Background(), b.addr, cluster.Request{Code: code.DeleteExpiredCommitLog}))
		}
		return len(young) == 0
	})
}

// storeFault harms the store of the victim.
func (s *sim) storeFault() {
	switch n := s.rng.IntN(8); {
	case n == 0 && s.retention == nil: // Another program fills the disk for a while.
		s.leaveFree(s.rng.Int64N(4*segmentSize), s.victim())
	case n < 3 && s.retention == nil:
		s.rotFault()
	case n == 3 && s.retention == nil && !s.fixed:
		s.scatterFault()
	case n == 4 && s.syncFlush:
		s.spoilBlockFault()
	default:
		s.spoilFile(s.victim())
	}
}

func (s *sim) oneEmptyDiskFault() {
	b := s.victim()
	s.kill(b)
	s.emptyDisks(s.rng.IntN(2) == 0, b)
	s.releaseLater([]*server{b})
}

// lostWritesFault takes the unsynced writes of a replica whose machine does not reboot.
func (s *sim) lostWritesFault() {
	b := s.master()
	bootID, err := b.disk.mem.ReadFile(bootIDFile)
	must(err)
	s.releaseLater(s.cutPower(s.crashMode, b))
	b.disk.put(bootIDFile, bootID)
}

func (s *sim) controllerFileFault() { s.spoilFile(s.quorum[0]) }

// spoilFile stops a server, and removes, outdates or damages any one file of its store.
func (s *sim) spoilFile(b *server) {
	old := s.copyDisk(b).files()
	s.after(between(s.rng, 0, 3*time.Second), func() {
		pick(s.rng, s.kill, s.terminate)(b)
		s.after(time.Second, func() {
			s.kill(b)
			s.locked(func() { s.spoilFileLocked(b, old) })
			s.release(b, b)
		})
	})
}

func (s *sim) spoilFileLocked(b *server, old map[string][]byte) {
	files := b.disk.files()
	name := s.drawFile(files, func(string) bool { return true })
	if name == "" {
		return
	}
	data, harm := files[name], pick(s.rng, "remove", "empty", "cut", "outdate", "outdate a block of", "damage")
	switch harm {
	case "remove":
		data = nil
	case "empty":
		data = []byte{}
	case "cut":
		data = data[:len(data)/2]
	case "outdate":
		data = old[name]
	case "outdate a block of":
		s.outdateBlock(data, old[name])
	case "damage":
		s.damage(data)
	}
	if level, _ := format.Parse(strings.TrimSpace(string(data))); name == "castor.level" && level > format.Current {
		return // A newer release may have written that, so the broker must refuse it.
	}
	if name == "castor.queues" && s.queueRotted {
		return // Only the digests would show the end of a queue whose messages have expired.
	}
	if name == "brokerIdentity" || name == "castor.identity" {
		if b.unidentified { // Each is restored from the other. Without both, the broker stops and names the remedy.
			return
		}
		b.unidentified = true
	}
	s.eventLocked("%s the file %s of %s", harm, name, b)
	b.disk.replace(name, data)
	s.lastDamage = time.Now()
	s.exerciseLocked(survivesFile)
}

// drawFile draws an entry of the store's folder and then a file in it, so that the many segments and
// queues do not crowd out the rest. The entries that hold data are drawn more often than the small files
// that describe it. It returns "" if there is none.
func (s *sim) drawFile(files map[string][]byte, wanted func(string) bool) string {
	entries := map[string][]string{}
	for _, name := range filter(slices.Sorted(maps.Keys(files)), wanted) {
		entry, _, _ := strings.Cut(name, "/")
		entries[entry] = append(entries[entry], name)
	}
	if len(entries) == 0 {
		return ""
	}
	names := slices.Sorted(maps.Keys(entries))
	data := filter(names, func(entry string) bool { return len(entries[entry]) > 1 || filepath.Ext(entry) == ".db" })
	return pick(s.rng, entries[pick(s.rng, slices.Concat(names, data, data)...)]...)
}

// rotFault damages the log or a queue under a running replica. It spares the records that the replica
// has not dispatched, which it reads back from memory without a check.
func (s *sim) rotFault() {
	b := s.victim()
	status, err := s.operator.admin.BrokerStatus(context.Background(), b.addr)
	if err != nil {
		return
	}
	files := s.copyDisk(b).files()
	if name := s.drawFile(files, regexp.MustCompile(`^(commitlog|consumequeue)/`).MatchString); name != "" {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.eventLocked("damage the file %s under %s", name, b)
		s.queueRotted = s.queueRotted || strings.HasPrefix(name, "consumequeue/")
		data := files[name]
		if base, err := strconv.ParseInt(strings.TrimPrefix(name, "commitlog/"), 10, 64); err == nil {
			data = data[:min(max(status.LogEnd.V-status.UnconfirmedBytes.V-base, 0), int64(len(data)))]
		}
		s.damage(data)
		b.disk.overwrite(filepath.Join(b.disk.root, name), 0, files[name])
		s.lastDamage = time.Now()
	}
}

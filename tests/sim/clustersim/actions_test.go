package clustersim

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// This file holds what random faults and scripted scenarios can do to a cluster. Servers that an
// action takes down stay down until release.

func (s *sim) kill(servers ...*server) {
	s.event("kill %v", servers)
	s.halt(servers...)
	s.locked(func() {
		if slices.ContainsFunc(servers, func(v *server) bool { return slices.Contains(s.members, v) }) {
			s.exerciseLocked(processesCrash)
		}
	})
}

// cutPower takes down the hosts of the servers, and returns all the servers on them.
func (s *sim) cutPower(mode func(*server) vfs.CrashMode, servers ...*server) []*server {
	hosts := hostsOf(servers)
	servers = filter(slices.Concat(s.quorum, s.brokers), func(v *server) bool { return slices.Contains(hosts, v.host) })
	s.event("power loss of %v", servers)
	var writing, flushing []*server
	s.locked(func() {
		writing = filter(servers, func(v *server) bool { return v.running() && !v.process.troubled.Load() })
		flushing = filter(writing, func(v *server) bool { return v.diskFull == 0 && !v.process.slowed.Load() })
	})
	for _, h := range hosts {
		s.net.PowerOff(h)
	}
	s.halt(servers...)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range without(writing, s.spoiled) {
		v.disk.interruptCommits(s.rng)
	}
	replicas := without(servers, s.quorum...)
	for _, b := range replicas {
		before := b.disk.log()
		b.disk.losePower(s.rng, mode(b))
		if slices.Contains(flushing, b) {
			s.checkFlushedLocked(b, before)
		}
	}
	if !s.syncFlush {
		s.damagedLocked(torn, replicas...)
		return servers
	}
	s.judgeDamageLocked() // One of them may have lacked on its disk what only harmed members had on theirs.
	switch spared := len(without(s.members, replicas...)); {
	case spared == 0:
		s.exerciseLocked(allLosePower)
	case spared < len(s.members):
		s.exerciseLocked(oneSurvives)
	}
	return servers
}

// emptyDisks gives new disks to servers that are down. keepID keeps id files on another disk.
func (s *sim) emptyDisks(keepID bool, servers ...*server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.eventLocked("empty the disks of %v, keeping id files: %t", servers, keepID && s.separateID)
	for _, v := range servers {
		old := v.disk
		if v.disk = newDisk(old.root, old.size); keepID {
			v.disk.copyIdentity(old)
		}
	}
	if len(s.quorum) > 0 && len(without(s.quorum, servers...)) == 0 {
		if s.forgotten.IsZero() {
			s.forgotten, s.forgottenMaster = time.Now(), s.view.lastMaster
		}
		s.view = view{lastMaster: s.view.lastMaster}
		s.minimum, s.minZones = 1, 1 // The group has as many replicas as have registered again.
	}
	s.damagedLocked(emptied, without(servers, s.quorum...)...)
}

// copyDisk returns a copy of a replica's disk.
func (s *sim) copyDisk(b *server) *disk {
	synctest.Wait() // No bbolt transaction is under way after this.
	s.mu.Lock()
	defer s.mu.Unlock()
	clone := *b.disk
	clone.mem = b.disk.mem.CrashClone(nil, vfs.CrashKeep)
	if b.running() {
		clone.boltFiles = b.disk.readBoltFiles()
	}
	return &clone
}

func (s *sim) takeSnapshot(b *server) {
	s.event("take a snapshot of %s", b)
	b.snapshot = s.copyDisk(b)
}

// restoreSnapshot puts the snapshot in place of the disk of a replica that is down.
func (s *sim) restoreSnapshot(b *server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.eventLocked("restore the snapshot of %s", b)
	b.snapshot.mem.SetFree(ampleSpace)
	b.snapshot.copyIdentity(b.disk)
	b.snapshot.reboot()
	b.disk, b.snapshot = b.snapshot, nil
	b.harm = intact // It is no longer empty, if it was.
	s.damagedLocked(restored, b)
}

// cut cuts the links from the hosts of some servers to those of others, and back if both is set.
func (s *sim) cut(from, to []*server, both bool) (restore func()) {
	text := fmt.Sprint(from, map[bool]string{false: " -> ", true: " <-> "}[both], to)
	each := func(f func(from, to netip.Addr)) {
		for _, a := range hostsOf(from) {
			for _, b := range hostsOf(to) {
				if a == b {
					continue
				}
				if f(a, b); both {
					f(b, a)
				}
			}
		}
	}
	s.event("cut %s", text)
	each(s.net.Cut)
	return func() {
		s.event("restore %s", text)
		each(s.net.Restore)
	}
}

// others returns the controllers and replicas that share no host with the servers.
func (s *sim) others(servers ...*server) []*server {
	hosts := hostsOf(servers)
	return filter(slices.Concat(s.quorum, s.brokers), func(v *server) bool { return !slices.Contains(hosts, v.host) })
}

// setKeys changes replication keys of running replicas. It does not wait for the answers.
func (s *sim) setKeys(keys map[string]string, replicas ...*server) {
	s.insistOnKeys(0, keys, replicas...)
}

// insistOnKeys is setKeys for an operator who repeats the change for some time while the group has no master.
func (s *sim) insistOnKeys(timeout time.Duration, keys map[string]string, replicas ...*server) {
	s.event("set %v on %v", keys, replicas)
	s.changed = true
	var properties []byte
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		properties = conf.AppendProperty(properties, key, keys[key])
	}
	for _, b := range replicas {
		s.helpers.Go(func() {
			for end := time.Now().Add(timeout); ; time.Sleep(time.Second) {
				err := s.operator.do(b.addr, code.UpdateBrokerConfig, nil, properties)
				s.event("%s answers: %v", b, err)
				if cluster.Code(err) != code.ServiceNotAvailable || !time.Now().Before(end) {
					return
				}
			}
		})
	}
}

// electRequest is an ELECT_MASTER request that names the master.
type electRequest struct {
	id         int64
	acceptLoss bool
	epoch      int32 // It is 0 unless a running master is to be deposed.
}

func (r electRequest) AppendFields(w *header.Writer) {
	h := header.ElectMasterRequest{
		ClusterName: clusterName, BrokerName: groupName, BrokerID: r.id, DesignateElect: true,
	}
	if h.AppendFields(w); r.acceptLoss {
		w.Bool("acceptLoss", true)
	}
	if r.epoch != 0 {
		w.String("deposeEpoch", fmt.Sprint(r.epoch))
	}
}

// elect asks the controllers to make a replica the master.
func (s *sim) elect(b *server, acceptLoss bool) error {
	id, alive := s.currentView().ids[b]
	if !alive {
		return fmt.Errorf("the controllers do not hear %s", b)
	}
	metadata, err := s.operator.admin.ControllerMetadata(context.Background(), s.controllerAddrs())
	if err != nil {
		return err
	}
	leader := metadata.ControllerLeaderAddress
	request := electRequest{id: id, acceptLoss: acceptLoss}
	if v := s.currentView(); acceptLoss && v.master != nil {
		request.epoch = v.epoch
	}
	return s.operator.do(leader, code.ControllerElectMaster, request, nil)
}

func hostsOf(servers []*server) (hosts []netip.Addr) {
	for _, v := range servers {
		if !slices.Contains(hosts, v.host) {
			hosts = append(hosts, v.host)
		}
	}
	return hosts
}

package clustersim

import (
	"context"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/chaos/workload"
)

// The mistakes of this file mix up two clusters that have the same name.

const (
	// foreignTime is how long it takes the operator to notice such a mistake.
	foreignTime = 8 * time.Second
	// foreignSize is the size of the other cluster's messages. No message of the first has it.
	foreignSize = 7
	// foreignCount is enough for the other cluster's queue to be longer than that of the first.
	foreignCount = 200
)

// foreignBroker starts a broker of another cluster with the name server of the first. The other cluster
// has deleted its own topic and consumer group with the names of the backlog's.
func foreignBroker() mistake {
	// A broker adopts no deletion of a topic while it holds a newer message with a delay level.
	return mistake{omits: []string{"delay-level", "retried"}, script: func(s *sim) {
		s.changeHours()
		other := s.newOtherCluster(topology{replicas: 1, brokerName: "test"})
		stray := other.brokers[0]
		stray.host = host(31)
		stray.addr = netip.AddrPortFrom(stray.host, brokerPort).String()
		s.runOtherCluster(other, func() {
			other.fillBacklog()
			for _, command := range []string{"deleteTopic -t " + backlog, "deleteSubGroup -r true -g " + idleGroup} {
				_, err := other.operator.mqadmin("%s -c %s", command, clusterName)
				s.require(err == nil, "the other cluster runs %s: %v", command, err)
			}
		})
		s.release(stray)
		s.after(foreignTime, func() { s.kill(stray) })
		registered := s.await(foreignTime, func() bool {
			route, err := s.operator.admin.Route(context.Background(), mainFlow)
			return err == nil && len(route.BrokerDatas) > 1
		})
		s.require(registered, "%s registers with the name server", stray)
	}}
}

// foreignStore starts a replica on the store of another cluster with the same names, and later on its own
// store again. A consumer keeps asking it meanwhile.
func foreignStore(r role) mistake {
	return mistake{script: func(s *sim) {
		s.changeHours()
		other := s.newOtherCluster(s.topology)
		s.runOtherCluster(other, func() {
			other.route.Store(&other.master().addr)
			for range foreignCount {
				other.work.Produce(mainFlow, foreignSize, 0)
			}
		})
		b := s.replicaIn(r)
		own := b.disk
		s.restartOn(b, other.brokers[b.index].disk)
		for began := time.Now(); time.Since(began) < foreignTime; time.Sleep(100 * time.Millisecond) {
			got, _ := s.pullFrom(b, mainFlow, foreignCount/2) // A refusal is right.
			n, age := len(filter(got, isForeign)), time.Since(began)
			s.locked(func() {
				s.expectLocked(servesOnlyOwn, n == 0, "%s serves %d of them %v after its start", b, n, age)
			})
		}
		s.restartOn(b, own)
	}}
}

func isForeign(m *adminclient.Message) bool {
	body := m.Record.Body()
	return len(body) == len(workload.NameOf(body))+len(" ")+foreignSize
}

// restartOn restarts a replica with the store of another disk. Its configuration file stays.
func (s *sim) restartOn(b *server, d *disk) {
	s.restartWith(b, func() {
		file := s.readConf(b)
		s.locked(func() {
			s.eventLocked("give %s the store %s", b, d.root)
			b.disk = d
			s.lastDamage = time.Now()
		})
		s.writeConf(b, file)
	})
}

// newOtherCluster returns a cluster that has a network of its own, with the same addresses.
func (s *sim) newOtherCluster(top topology) *sim {
	top.kinds = []string{}
	other := newSim(s.seed+1, top, filepath.Join(filepath.Dir(s.namesrv.disk.root), "other"))
	for _, v := range slices.Concat([]*server{other.namesrv}, other.quorum, other.brokers) {
		v.name = "other-" + v.name
	}
	return other
}

// runOtherCluster starts the other cluster with the topics of the first, calls use, and kills its servers.
func (s *sim) runOtherCluster(other *sim, use func()) {
	ctx, cancel := context.WithCancel(context.Background())
	other.helpers.Go(func() { other.observe(ctx) })
	if other.found(ctx) {
		use()
		time.Sleep(time.Second) // Its replicas learn of the last writes.
	}
	other.stopAll(cancel)
	s.require(len(other.failures) == 0, "the other cluster works: %v", other.failures)
}

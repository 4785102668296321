package clustersim

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
)

// This file holds the second broker group, and the settings that an operator makes for the cluster.
// That group shares the name server, the controllers and some topics with the first. Its faults lose
// nothing, so it needs no oracle.

const neighbourName = "b"

// neighbourKeys returns the configuration of a broker of the second group.
func (t topology) neighbourKeys(p *process) map[string]string {
	own := topology{replicas: t.neighbourReplicas, controllers: t.controllers, sharedHosts: t.sharedHosts}
	keys := own.brokerKeys(p)
	keys["brokerName"] = neighbourName
	return keys
}

// startNeighbour reports whether the second group has come to take its workload.
func (s *sim) startNeighbour(ctx context.Context) bool {
	var turn atomic.Int64
	s.neighbour = workload.New(ctx, workload.Config{
		Client: s.client.admin, BrokerName: neighbourName, Seed: s.seed, RetryPause: 200 * time.Millisecond,
		Flows:  workload.Flows(mainFlow, "deduplicated", "timer"),
		Target: func() string { return s.neighbours[int(turn.Add(1))%len(s.neighbours)].addr },
	})
	ok := s.await(recoveryTime, func() bool { return s.neighbour.Create(s.neighbours[0].addr) == nil })
	if ok {
		s.neighbour.Start()
	}
	return ok
}

func (s *sim) neighbourFault() {
	servers := pick(s.rng, s.neighbours, []*server{pick(s.rng, s.neighbours...)})
	pick(s.rng, s.kill, s.terminate)(servers...)
	s.releaseLater(servers)
}

// clusterSettings returns the settings that mqadmin makes with its option -c.
func (s *sim) clusterSettings() (settings []workload.Setting) {
	const base = 1000 // The value of a version is this much higher, and so above every default.
	ctx := context.Background()
	// A read returns the lowest version among the replica and, at the end, the second group.
	add := func(name string, slots int, command func(slot int) string, value func(string, int) (int, error)) {
		settings = append(settings, workload.Setting{
			Name: name, Slots: slots, Pause: 2 * time.Second,
			Write: func(_ *workload.Workload, _ string, slot, version int) error {
				_, err := s.client.mqadmin("%s %d -c %s", command(slot), base+version, clusterName)
				if err != nil { // The command may have changed some groups, so this is no refusal.
					return errors.New(err.Error())
				}
				return nil
			},
			Read: func(_ *workload.Workload, addr string, slot int) (int, error) {
				var settled bool
				s.locked(func() { settled = !s.settled.IsZero() })
				lowest, err := value(addr, slot)
				for i := 0; settled && i < len(s.neighbours) && err == nil; i++ {
					var other int
					other, err = value(s.neighbours[i].addr, slot)
					lowest = min(lowest, other)
				}
				return max(0, lowest-base), err
			},
		})
	}
	if len(s.neighbours) > 0 {
		command := func(slot int) string { return fmt.Sprintf("updateSubGroup -g team%d -r", slot) }
		add("retryMaxTimes", 16, command, func(addr string, slot int) (int, error) {
			groups, err := s.client.admin.Groups(ctx, addr)
			if err != nil {
				return 0, err
			}
			return int(groups.SubscriptionGroupTable[fmt.Sprint("team", slot)].RetryMaxTimes), nil
		})
	}
	slips := s.retention != nil && s.retention.slips > 0 // They change fileReservedTime by themselves.

	if s.lossless && !slips {
		command := func(int) string { return "updateBrokerConfig -k fileReservedTime -v" }
		add("fileReservedTime", 1, command, func(addr string, _ int) (int, error) {
			keys, err := s.client.admin.BrokerConfig(ctx, addr)
			if err != nil {
				return 0, err
			}
			return strconv.Atoi(keys["fileReservedTime"])
		})
	}
	return settings
}

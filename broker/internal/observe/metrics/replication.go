package metrics

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster/discovery"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
)

var replicationSection = section{status: replicationStatus, metrics: []Metric{
	{
		Name: "rocketmq_go_master", Type: gauge, Grouped: true,
		Help:    "Whether this broker is the master of its broker group.",
		Collect: func(s *scrape) { s.addBool(s.replication().Master) },
	},
	{
		Name: "rocketmq_go_acknowledging", Type: gauge, Grouped: true,
		Help: "Whether this broker is an active master with enough replicas in sync to acknowledge sends.",
		Collect: func(s *scrape) {
			s.addBool(s.Journal.Accepting() != nil && s.replication().Enough && s.Readiness.Holds() == nil)
		},
	},
	{
		Name: "rocketmq_go_master_epoch", Type: gauge, Grouped: true,
		Help:    "The epoch of the present master. It rises with each election.",
		Collect: func(s *scrape) { s.add(float64(s.HA.Role().Epoch)) },
	},
	{
		Name: "rocketmq_go_role_age_seconds", Type: gauge, Grouped: true,
		Help:    "Time since the last election that this broker knows of.",
		Collect: func(s *scrape) { s.add(time.Since(s.HA.Role().Since).Seconds()) },
	},
	{
		Name: "rocketmq_go_sync_state_set_size", Type: gauge, Grouped: true,
		Help:    "Replicas in sync, the master included.",
		Collect: func(s *scrape) { s.add(float64(len(s.replication().Role.SyncStateSet))) },
	},
	{
		Name: "rocketmq_go_min_in_sync_replicas", Type: gauge, Grouped: true,
		Help:    "Replicas that must be in sync for a send to be acknowledged.",
		Collect: func(s *scrape) { s.add(float64(s.replication().Guarantee.MinInSync)) },
	},
	{
		Name: "rocketmq_go_single_copy", Type: gauge, Grouped: true,
		Help:    "Whether this master acknowledges messages while no other replica is in sync.",
		Collect: func(s *scrape) { s.addBool(s.replication().Guarantee.SingleCopy()) },
	},
	{
		Name: "rocketmq_go_drained_host", Type: gauge, Grouped: true, Labels: []string{"host"},
		Help: "1 for the host of the broker group that is drained. Every replica reports it.",
		Collect: func(s *scrape) {
			if host := s.Config().DrainedHost; host != "" {
				s.add(1, host)
			}
		},
	},
	{
		Name: "rocketmq_go_drained_in_sync", Type: gauge, Grouped: true,
		Help: "On the replica of the drained host, whether it is in the SyncStateSet.",
		Collect: func(s *scrape) {
			if ha.Drained(s.Config()) {
				s.addBool(slices.Contains(s.HA.Assigned().SyncStateSet, s.HA.ReplicaID()))
			}
		},
	},
	{
		Name: "rocketmq_go_has_group_address", Type: gauge, Grouped: true, Labels: []string{"floating"},
		Help: "Whether this host has the IP of groupAddress. The label has the value of groupAddressFloats.",
		Collect: func(s *scrape) {
			if address := s.replication().Address; address.Known {
				s.addBool(address.Here, strconv.FormatBool(s.Config().GroupAddressFloats))
			}
		},
	},
	{
		Name: "rocketmq_go_replica_behind_bytes", Type: gauge, Grouped: true, Labels: []string{"replica"},
		Help:    "On a master, the bytes of the log that a connected replica lacks.",
		Collect: collectReplicaLagBytes,
	},
	{
		Name: "rocketmq_go_replica_behind_milliseconds", Type: gauge, Grouped: true, Labels: []string{"replica"},
		Help:    "On a master, the time since a connected replica last had the whole log.",
		Collect: collectReplicaLagTime,
	},
	{
		Name: "rocketmq_go_site_behind_seconds", Type: gauge, Grouped: true, Labels: []string{"site"},
		Help:    "On a master with masterZone, the time since a replica of another site last had the whole log.",
		Collect: collectSiteLag,
	},
	{
		Name: "rocketmq_go_replica_slow", Type: gauge, Grouped: true, Labels: []string{"replica"},
		Help:    "On a master, whether a replica or its disk is much slower than the others.",
		Collect: collectSlowReplicas,
	},
	{
		Name: "rocketmq_go_replica_catch_up_seconds", Type: gauge, Grouped: true, Labels: []string{"replica"},
		Help:    "On a master, the estimated time until a connected replica is near the log's end; absent if unknown.",
		Collect: collectCatchUpTimes,
	},
	{
		Name: "rocketmq_go_gaining_replicas", Type: gauge, Grouped: true,
		Help:    "On a master, the replicas that raise no alert because their catch-up is recent and gaining.",
		Collect: func(s *scrape) { s.add(float64(len(sparedReplicas(s.replication().Gaining, s.Config())))) },
	},
	{
		Name: "rocketmq_go_replication_sent_bytes_total", Type: counter, Grouped: true,
		Help:    "Bytes of the log sent to replicas.",
		Collect: func(s *scrape) { s.add(float64(s.replication().SentBytes)) },
	},
	{
		Name: "rocketmq_go_replication_received_bytes_total", Type: counter, Grouped: true,
		Help:    "Bytes of the log received from masters.",
		Collect: func(s *scrape) { s.add(float64(s.replication().ReceivedBytes)) },
	},
	{
		Name: "rocketmq_go_java_copy_timestamp_seconds", Type: gauge, Grouped: true,
		Help:    "The time up to which this replica has the log and the metadata of a Java master, or 0.",
		Collect: func(s *scrape) { s.add(float64(s.replication().JavaCopyMs) / 1000) },
	},
	{
		Name: "rocketmq_go_acting_master", Type: gauge, Grouped: true,
		Help:    "Whether this slave acts for its absent master.",
		Collect: func(s *scrape) { s.addBool(s.HA.Role().Acting) },
	},
	{
		Name: "rocketmq_go_progress_aside", Type: gauge, Grouped: true,
		Help:    "Whether this master is below its minimum and keeps the progress of consumers outside the log.",
		Collect: func(s *scrape) { s.addBool(s.HA.Role().Aside) },
	},
	{
		Name: "rocketmq_go_escape_waiting_messages", Type: gauge, Grouped: true,
		Help:    "Messages that became due on an acting master, and that no master has yet.",
		Collect: func(s *scrape) { s.add(float64(s.replication().WaitingMessages)) },
	},
	{
		Name: "rocketmq_go_escaped_messages_total", Type: counter, Grouped: true,
		Help:    "Messages that an acting master has sent to other broker groups.",
		Collect: func(s *scrape) { s.add(float64(s.replication().EscapedMessages)) },
	},
	{
		Name: "rocketmq_go_format_level", Type: gauge,
		Help:    "Format level of the store.",
		Collect: func(s *scrape) { s.add(float64(s.Store.Level())) },
	},
}}

func collectReplicaLagBytes(s *scrape) {
	end := s.CommitLog.End()
	for id, acked := range s.replication().Acked {
		s.add(float64(max(end-acked, 0)), strconv.FormatInt(id, 10))
	}
}

func collectReplicaLagTime(s *scrape) {
	for id, behind := range s.replication().Behind {
		s.add(float64(behind.Milliseconds()), strconv.FormatInt(id, 10))
	}
}

func collectSiteLag(s *scrape) {
	if s.Config().MasterZone == "" { // Zones of one data centre have only the alerts of their replicas.
		return
	}
	for zone, behind := range s.replication().ZonesBehind {
		s.add(behind.Seconds(), zone)
	}
}

func collectSlowReplicas(s *scrape) {
	status := s.replication()
	ids := slices.Collect(maps.Keys(status.Acked))
	if len(ids) > 0 && status.Role.Rule.DiskMajority {
		ids = append(ids, status.Role.Master)
	}
	for _, id := range ids {
		_, hasSlowDisk := status.SlowDisks[id]
		s.addBool(hasSlowDisk || slices.Contains(status.Slow, id), strconv.FormatInt(id, 10))
	}
}

func collectCatchUpTimes(s *scrape) {
	status := s.replication()
	for id := range status.Acked {
		if progress, far := status.CatchingUp[id]; !far || progress.TimeLeft > 0 {
			s.add(progress.TimeLeft.Seconds(), strconv.FormatInt(id, 10))
		}
	}
}

// sparedReplicas returns the replicas whose catch-up needs no person. A drained host has used up the one absence
// that a broker group is granted.
func sparedReplicas(gaining map[int64]time.Duration, c *conf.Broker) (ids []int64) {
	for id, lasted := range gaining {
		if lasted < alertrule.MaxCatchUp && c.DrainedHost == "" {
			ids = append(ids, id)
		}
	}
	return ids
}

// replicaNotes says by id what keeps a replica out of the SyncStateSet, or ails it.
func replicaNotes(status *replica.Status, t statusTable) {
	key := func(id int64) string { return "replicaNote." + strconv.FormatInt(id, 10) }
	for _, id := range status.Slow {
		t[key(id)] = "much slower than the other replicas"
		t[alertrule.SlowKey(id)] = "true"
	}
	for id, took := range status.SlowDisks {
		t[key(id)] = "slow disk: a sync takes " + took.Round(time.Millisecond).String()
	}
	for id, progress := range status.CatchingUp {
		t[key(id)] = "catches up in " + progress.String()
	}
}

// zoneStatus adds what castor site needs. A replica can still tell it when the master and the controllers are lost.
func zoneStatus(s *figures, status *ha.Status, t statusTable) {
	for id, zone := range status.Zones {
		t[adminext.ReplicaZonePrefix+strconv.FormatInt(id, 10)] = zone
	}
	for zone, behind := range status.ZonesBehind {
		t.setInt(adminext.ZoneBehindPrefix+zone, behind.Milliseconds())
	}
	if s.Config().BrokerZone != "" {
		t.setInt(adminext.NewestRecordKey, s.CommitLog.LastStoreTime())
		t[adminext.WasInSyncKey] = strconv.FormatBool(status.WasInSync)
	}
	if status.Guarantee.Zones.Suspended || s.Config().SoleZoneReplicas > 0 {
		t.setInt("minInSyncZones", 1)
	}
}

func replicationStatus(s *figures, t statusTable) {
	status := s.replication()
	replicaNotes(&status.Status, t)
	for _, id := range sparedReplicas(status.Gaining, s.Config()) {
		t[alertrule.GainingKey(id)] = "true"
	}
	t["brokerActive"] = strconv.FormatBool(s.Journal.Active() != nil)
	t["acknowledged"] = status.Guarantee.String()
	if status.Address.Known {
		t[adminext.HasAddressKey] = strconv.FormatBool(status.Address.Here)
	}
	if ms := status.JavaCopyMs; ms != 0 {
		t.setInt("javaCopyAgeMillis", s.Clock.NowMs()-ms)
	}
	if s.HA.Role().Acting {
		t.setInt("escapeWaitingMessages", status.WaitingMessages)
	}
	if used := s.Group.Config().NamesrvAddr; used != s.Config().NamesrvAddr {
		t[discovery.StatusKey] = used
	}
	t.setInt("formatLevel", int64(s.Store.Level()))
	t.setInt(adminext.MaxLevelKey, int64(format.Current))
	if s.Store.Level() < format.Current {
		t[adminext.UnfinishedKey] = "true"
	}
	if mode, ok := s.HA.(controlled); ok {
		if names := mode.ElectsByHeartbeats(); names != "" {
			t[adminext.HeartbeatElectionKey] = names
		}
		t["controllers"] = strings.Join(mode.Controllers(), ";")
		t.setInt("minInSyncReplicas", int64(status.Guarantee.MinInSync))
		zoneStatus(s, &status, t)
	}
	if err := cmp.Or(s.Store.Writeable(), s.HA.CheckSend(), s.Readiness.Holds()); err != nil && status.Master {
		t["sendRefusal"] = err.Error()
	}
	if err := s.HA.CheckHealth(); err != nil {
		t["sick"] = err.Error()
	}
}

// controlled is what ha.Controlled has beside ha.Mode.
type controlled interface {
	Controllers() []string
	ElectsByHeartbeats() string
}

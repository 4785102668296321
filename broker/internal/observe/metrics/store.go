package metrics

import (
	"fmt"

	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/store"
)

var storeSection = section{status: storeStatus, metrics: []Metric{
	{
		Name: "rocketmq_storage_size", Type: gauge, Unit: "bytes", Stored: true,
		Help:    "Used bytes of the partitions of the commit log.",
		Collect: collectStorageSize,
	},
	{
		Name: "rocketmq_storage_flush_behind_bytes", Type: gauge, Unit: "bytes", Stored: true,
		Help:    "Bytes of the log that are not durable yet.",
		Collect: func(s *scrape) { s.add(float64(max(s.CommitLog.End()-s.CommitLog.Flushed(), 0))) },
	},
	{
		Name: "rocketmq_storage_dispatch_behind_bytes", Type: gauge, Unit: "bytes", Stored: true,
		Help:    "Bytes of the log that are in no consume queue yet.",
		Collect: func(s *scrape) { s.add(float64(max(s.CommitLog.End()-s.Store.Dispatched(), 0))) },
	},
	{
		Name: "rocketmq_storage_message_reserve_time", Type: gauge, Unit: "milliseconds", Stored: true,
		Help:    "Age of the oldest message.",
		Collect: collectOldestAge,
	},
	{
		Name: "rocketmq_go_log_end_offset", Type: gauge,
		Help:    "End of the commit log in bytes.",
		Collect: func(s *scrape) { s.add(float64(s.CommitLog.End())) },
	},
	{
		Name: "rocketmq_go_confirm_offset", Type: gauge,
		Help:    "End of the confirmed part of the commit log, in bytes.",
		Collect: func(s *scrape) { s.add(float64(s.Store.Confirmed())) },
	},
	{
		Name: "rocketmq_go_log_delayed_writes_total", Type: counter,
		Help:    "Writes of the commit log that waited for further sends to share their sync.",
		Collect: func(s *scrape) { s.add(float64(s.Store.Stats().DelayedWrites.Load())) },
	},
	{
		Name: "rocketmq_go_log_io_seconds", Type: histogram, Labels: []string{"operation"},
		Help: "Time of the commit log's finished operations, which are write and sync.",
		Collect: func(s *scrape) {
			var h stats.Histogram
			writes, syncs := s.CommitLog.Times()
			h.Count, h.Sum, h.Buckets = writes.Read()
			s.addHistogram(h, "write")
			h.Count, h.Sum, h.Buckets = syncs.Read()
			s.addHistogram(h, "sync")
		},
	},
	{
		Name: "rocketmq_go_log_io_waiting_seconds", Type: gauge,
		Help:    "Time for which the commit log has waited for a write or a sync that has not finished.",
		Collect: func(s *scrape) { s.add(max(s.CommitLog.Waits()).Seconds()) },
	},
	{
		Name: "rocketmq_go_log_damaged", Type: gauge,
		Help:    "Whether damage has been found in the commit log.",
		Collect: func(s *scrape) { s.addBool(s.Store.Damaged()) },
	},
	{
		Name: "rocketmq_go_log_repairs_total", Type: counter,
		Help:    "Repairs of damaged commit log segments from another replica.",
		Collect: func(s *scrape) { s.add(float64(s.Store.Repairs())) },
	},
	{
		Name: "rocketmq_go_store_rebuilds_total", Type: counter,
		Help:    "Damaged or missing parts of consume queues and of the key index that were rebuilt from the log.",
		Collect: func(s *scrape) { s.add(float64(s.Store.Stats().Rebuilds.Load())) },
	},
	{
		Name: "rocketmq_go_last_backup_timestamp_seconds", Type: gauge,
		Help:    "Unix time of the last completed backup from this process, or 0.",
		Collect: func(s *scrape) { s.add(float64(s.LastBackup())) },
	},
	{
		Name: "rocketmq_go_disk_used_ratio", Type: gauge, Labels: []string{"path"},
		Help:    "Used part of the partitions of the commit log and of the other files.",
		Collect: collectDiskUsage,
	},
	{
		Name: "rocketmq_go_log_folder_segments", Type: gauge, Labels: []string{"path"},
		Help: "Segments in a folder of the commit log.",
		Collect: func(s *scrape) {
			for _, folder := range s.disks().folders {
				s.add(float64(folder.Segments), folder.Path)
			}
		},
	},
	{
		Name: "rocketmq_go_log_folder_failed", Type: gauge, Labels: []string{"path"},
		Help: "Whether a folder of the commit log is inaccessible or has refused a segment within a minute.",
		Collect: func(s *scrape) {
			for _, folder := range s.disks().folders {
				s.addBool(folder.Failed, folder.Path)
			}
		},
	},
}}

func collectStorageSize(s *scrape) {
	if d := s.disks(); d.err == nil {
		s.add(float64(d.total - d.free))
	}
}

func collectOldestAge(s *scrape) {
	if storedMs := s.oldestMs(); storedMs > 0 {
		s.add(float64(max(s.Clock.NowMs()-storedMs, 0)))
	}
}

func collectDiskUsage(s *scrape) {
	root := s.Config().StorePathRootDir
	rootListed := false
	for _, folder := range s.disks().folders {
		s.add(float64(folder.UsedPercent)/100, folder.Path)
		rootListed = rootListed || folder.Path == root
	}
	if !rootListed {
		s.add(float64(s.disks().rootPercent)/100, root)
	}
}

func storeStatus(s *figures, t statusTable) {
	log := s.CommitLog
	end := log.End()
	t.setInt("commitLogMinOffset", log.Min())
	t.setInt("commitLogMaxOffset", end)
	t.setInt("dispatchBehindBytes", max(end-s.Store.Dispatched(), 0))
	t["remainHowManyDataToFlush"] = printable.Size(max(end-log.Flushed(), 0))
	t.setInt("earliestMessageTimeStamp", s.oldestMs())
	d := s.disks()
	t.setFloats("commitLogDiskRatio", float64(d.logPercent)/100)
	for _, folder := range s.disks().folders {
		t.setFloats("commitLogDiskRatio_"+folder.Path, float64(folder.UsedPercent)/100)
		t.setInt("commitLogSegments_"+folder.Path, int64(folder.Segments))
		if folder.Failed {
			t["commitLogFailed_"+folder.Path] = "true"
		}
	}
	t.setFloats("consumeQueueDiskRatio", float64(d.rootPercent)/100)
	if d.err == nil {
		t["commitLogDirCapacity"] = fmt.Sprintf("Total : %s, Free : %s.",
			printable.Size(d.total), printable.Size(d.free))
	}
	t.setInt("putMessageFailedTimes", s.Store.Stats().PutFailed.Load())
	for level, offset := range s.Tables.DelayOffsets() {
		var maxOffset int64
		if q := s.Queues.Get(store.ScheduleTopic, level-1); q != nil {
			maxOffset = q.Max()
		}
		t[fmt.Sprintf("scheduleMessageOffset_%d", level)] = fmt.Sprintf("%d,%d", offset, maxOffset)
	}
}

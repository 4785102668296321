package metrics

import (
	"strconv"

	"github.com/castor-mq/castor/store"
)

var coldStoreSection = section{status: coldStoreStatus, metrics: []Metric{
	{
		Name: "rocketmq_go_cold_store_bytes", Type: gauge,
		Help:    "Size of the group's segments in cold storage.",
		collect: func(s *scrape) { s.add(float64(coldStoreBytes(s.Store.ColdStatus()))) },
	},
	{
		Name: "rocketmq_go_cold_store_backlog_bytes", Type: gauge,
		Help:    "Size of the full segments that wait for their upload.",
		collect: func(s *scrape) { s.add(float64(s.Store.ColdStatus().BacklogBytes)) },
	},
	{
		Name: "rocketmq_go_cold_store_failing", Type: gauge,
		Help:    "Whether this broker's last attempt to upload, delete, check or restore a segment failed.",
		collect: func(s *scrape) { s.addBool(s.Store.ColdStatus().Failing || s.ArchiveFailing()) },
	},
	{
		Name: "rocketmq_go_cold_store_restoring", Type: gauge,
		Help:    "Whether the consume queues or the key index still lack cold messages.",
		collect: func(s *scrape) { s.addBool(s.Store.ColdStatus().Restoring) },
	},
	{
		Name: "rocketmq_go_cold_store_read_bytes_total", Type: counter,
		Help:    "Bytes downloaded from cold storage, apart from the verification of uploads.",
		collect: func(s *scrape) { s.add(float64(s.Store.ColdStatus().Reads.LoadedBytes)) },
	},
	{
		Name: "rocketmq_go_cold_store_read_failures_total", Type: counter,
		Help:    "Reads of cold messages that failed or timed out.",
		collect: func(s *scrape) { s.add(float64(s.Store.ColdStatus().Reads.Failures)) },
	},
	{
		Name: "rocketmq_go_cold_store_cache_bytes", Type: gauge,
		Help:    "Size of the cached blocks of cold storage.",
		collect: func(s *scrape) { s.add(float64(s.Store.ColdStatus().Reads.CacheBytes)) },
	},
}}

func coldStoreBytes(status store.ColdStatus) (total int64) {
	for i := range status.Catalog.Segments {
		total += status.Catalog.Segments[i].ObjectBytes()
	}
	return total
}

func coldStoreStatus(s *Sources, t statusTable) {
	status := s.Store.ColdStatus()
	if status.Location == "" && !status.Catalog.Active {
		return
	}
	t["coldStorePath"] = status.Location
	t["coldStoreCheck"] = s.ColdCheck()
	t.setInt("coldStoreMinOffset", status.Catalog.Start)
	t.setInt("coldStoreMaxOffset", status.Catalog.End)
	t.setInt("coldStoreSegments", int64(len(status.Catalog.Segments)))
	t.setInt("coldStoreBytes", coldStoreBytes(status))
	t.setInt("coldStoreBacklogBytes", status.BacklogBytes)
	t["coldStoreRestoring"] = strconv.FormatBool(status.Restoring)
	t["coldStoreFailing"] = strconv.FormatBool(status.Failing || s.ArchiveFailing())
}

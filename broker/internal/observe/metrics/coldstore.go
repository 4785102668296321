package metrics

import (
	"strconv"
	"strings"

	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/cold"
)

var coldStoreSection = section{status: coldStoreStatus, metrics: []Metric{
	{
		Name: "rocketmq_go_cold_store_bytes", Type: gauge,
		Help:    "Size of the broker group's segments in cold storage.",
		Collect: func(s *scrape) { s.add(float64(coldStoreBytes(s.cold()))) },
	},
	{
		Name: "rocketmq_go_cold_store_backlog_bytes", Type: gauge,
		Help:    "Size of the full segments that wait for their upload.",
		Collect: func(s *scrape) { s.add(float64(s.cold().BacklogBytes)) },
	},
	{
		Name: "rocketmq_go_cold_store_failing", Type: gauge,
		Help:    "Whether this broker's last attempt to upload, delete, check or restore a segment failed.",
		Collect: func(s *scrape) { s.addBool(s.coldFailure() != nil) },
	},
	{
		Name: "rocketmq_go_cold_store_bad_objects", Type: gauge, Labels: []string{"fault"},
		Help:    "Objects that this broker has found to be missing, damaged, archived or unreadable.",
		Collect: collectBadObjects,
	},
	{
		Name: "rocketmq_go_cold_store_unchecked_objects", Type: gauge,
		Help:    "Objects that this broker has not been able to look for since its start or a failed read.",
		Collect: func(s *scrape) { s.add(float64(len(s.cold().Objects.Unchecked))) },
	},
	{
		Name: "rocketmq_go_cold_store_reuploads_total", Type: counter,
		Help:    "Bad objects that this broker has uploaded again from its local segments.",
		Collect: func(s *scrape) { s.add(float64(s.cold().Reuploads)) },
	},
	{
		Name: "rocketmq_go_cold_store_given_up_bytes", Type: gauge,
		Help:    "Size of the damaged records that are left out of the objects in cold storage.",
		Collect: func(s *scrape) { s.add(float64(coldStoreHoleBytes(s.cold()))) },
	},
	{
		Name: "rocketmq_go_cold_store_settings_conflict", Type: gauge,
		Help:    "Whether this broker's coldStoreReservedTime or coldStoreDeleteAll disagrees with its broker group.",
		Collect: func(s *scrape) { s.addBool(s.ColdSettings.Conflict() != "") },
	},
	{
		Name: "rocketmq_go_cold_store_restoring", Type: gauge,
		Help:    "Whether the consume queues or the key index still lack cold messages.",
		Collect: func(s *scrape) { s.addBool(s.cold().Restoring) },
	},
	{
		Name: "rocketmq_go_cold_store_read_bytes_total", Type: counter,
		Help:    "Bytes downloaded from cold storage, apart from checks of the objects.",
		Collect: func(s *scrape) { s.add(float64(s.cold().Reads.LoadedBytes)) },
	},
	{
		Name: "rocketmq_go_cold_store_read_failures_total", Type: counter,
		Help:    "Reads of cold messages that failed or timed out.",
		Collect: func(s *scrape) { s.add(float64(s.cold().Reads.Failures)) },
	},
	{
		Name: "rocketmq_go_cold_store_cache_bytes", Type: gauge,
		Help:    "Size of the cached blocks of cold storage.",
		Collect: func(s *scrape) { s.add(float64(s.cold().Reads.CacheBytes)) },
	},
}}

func coldStoreBytes(status store.ColdStatus) (total int64) {
	for i := range status.Catalog.Segments {
		total += status.Catalog.Segments[i].ObjectBytes()
	}
	return total
}

func coldStoreHoleBytes(status store.ColdStatus) (total int64) {
	for i := range status.Catalog.Segments {
		for _, hole := range status.Catalog.Segments[i].Holes {
			total += hole.End - hole.Base
		}
	}
	return total
}

func collectBadObjects(s *scrape) {
	counts := map[cold.Fault]float64{}
	for _, bad := range s.cold().Objects.Bad {
		counts[bad.Fault]++
	}
	for _, fault := range cold.Faults {
		s.add(counts[fault], string(fault))
	}
}

// maxListedBadObjects bounds the entry coldStoreBadObjectKeys.
const maxListedBadObjects = 10

func coldStoreStatus(s *figures, t statusTable) {
	status := s.cold()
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
	failure := s.coldFailure()
	t["coldStoreFailing"] = strconv.FormatBool(failure != nil)
	if failure != nil {
		t["coldStoreFailure"], _, _ = strings.Cut(failure.Error(), "\n")
	}
	t.setInt("coldStoreReservedHours", s.ColdSettings.ReservedHours())
	t.setInt("coldStoreInheritedSegments", int64(len(status.Catalog.Inherited())))
	t.setInt("coldStoreGivenUpBytes", coldStoreHoleBytes(status))
	t.setInt("coldStoreUncheckedObjects", int64(len(status.Objects.Unchecked)))
	t.setInt("coldStoreBadObjects", int64(len(status.Objects.Bad)))
	var listed []string
	for _, bad := range status.Objects.Bad[:min(len(status.Objects.Bad), maxListedBadObjects)] {
		listed = append(listed, bad.Key+" is "+string(bad.Fault))
	}
	if len(listed) > 0 {
		t["coldStoreBadObjectKeys"] = strings.Join(listed, ", ")
	}
	if conflict := s.ColdSettings.Conflict(); conflict != "" {
		t["coldStoreConflict"] = conflict
	}
}

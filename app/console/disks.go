package console

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/serverconf"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

// pinLabels names the services that keep the log from being deleted.
var pinLabels = map[string]label{"timers": "Timer messages", "transactions": "Transactions", "retirement": "Retirement"}

func showDisks(r *request) error {
	r.Title = r.T("Disks and retention")
	r.RefreshSeconds = 30
	report, states, err := r.readCluster()
	if report == nil {
		return err
	}
	t := newTable("Broker", "State", "Disk use", "Free", "Log size", "Oldest message", "Retention", "Limits of use")
	for _, s := range states {
		if s.Table == nil {
			u := unknownCell()
			t.add(s.title(), badge(bad, "No answer"), u, u, u, u, u, u)
			continue
		}
		verdict := status.JudgeBroker(s.BrokerState)
		free := unknownCell()
		size := bytesCell(s.LogEnd.Or(-1) - max(s.LogStart.V, 0))
		if s.FreeSpace != "" {
			free = cell{Text: s.FreeSpace, Numeric: true}
		}
		t.add(s.title(), verdictBadge(verdict.Disk), percentCell(verdict.DiskRatio), free, size,
			timeCell(s.OldestMessageMs), r.retention(s.BrokerState),
			fmt.Sprintf("%s / %s / %s%%", s.Config["diskMaxUsedSpaceRatio"],
				s.Config["diskSpaceCleanForciblyRatio"], s.Config["diskSpaceWarningLevelRatio"]))
	}
	t.Rows = paged(r, t, "page", t.Rows)
	r.add(block{
		Heading: r.T("Disks"), Table: t,
		Note: "Above its three limits a broker deletes expired segments at once, deletes early, and refuses sends.",
	})
	r.addFolders(states)
	r.addPins(states)
	r.addColdStorage(states)
	r.addTopicRetention(leaders(states))
	return nil
}

func percentCell(ratio float64) cell {
	if !(ratio >= 0) {
		return unknownCell()
	}
	return cell{Text: fmt.Sprintf("%.0f%%", 100*ratio), Meter: fmt.Sprintf("%.3f", ratio), Numeric: true}
}

var levelTones = map[status.Level]tone{
	status.LevelWell: good, status.LevelUnknown: neutral, status.LevelWarning: caution, status.LevelCritical: bad,
}

func verdictBadge(s status.State) cell { return badge(levelTones[s.Level], label(s.Name)) }

func (r *request) addFolders(states []*brokerState) {
	t := newTable("Broker", "Folder", "Disk use", "Segments")
	for _, s := range states {
		for _, path := range slices.Sorted(maps.Keys(s.FolderRatios)) {
			used := percentCell(s.FolderRatios.Float(path))
			if s.FailedFolders[path] != "" {
				used = badge(bad, "Failed")
			}
			t.add(s.title(), path, used, countCell(true, s.FolderSegments.Int(path).Or(-1)))
		}
	}
	r.addTable("Log folders", "folders", t)
}

func (r *request) addPins(states []*brokerState) {
	t := newTable("Broker", "Pinned by", "Pinned log", "Deletion overdue for")
	t.Empty = "No broker reports a pin."
	shown := map[[2]string]bool{} // The replicas of a group have the same pins.
	for _, s := range states {
		for _, service := range slices.Sorted(maps.Keys(s.PinnedOffsets)) {
			by := toCell(service)
			overdue := noFigure
			if text, ok := pinLabels[service]; ok {
				by = cell{Label: text}
			}
			if ms := s.OverdueMs.Int(service).Or(-1); ms >= 0 {
				overdue = r.durationCell(ms)
				overdue.Tone = caution
			} else if shown[[2]string{s.Name, service}] {
				continue
			}
			shown[[2]string{s.Name, service}] = true
			pinned := max(s.LogEnd.V-s.PinnedOffsets.Int(service).V, 0)
			t.add(s.title(), by, bytesCell(pinned), overdue)
		}
	}
	t.Rows = paged(r, t, "pins", t.Rows)
	r.add(block{
		Heading: r.T("Pins"), Table: t,
		Note: "A segment is not deleted while a timer message, a transaction or another service needs it.",
	})
}

func (r *request) addColdStorage(states []*brokerState) {
	t := newTable("Broker", "State", "Location", "Segments", "Size", "To upload", "Retention")
	t.Empty = "No broker reports cold storage."
	for _, s := range states {
		if s.Cold.Used {
			kept := toCell("–")
			if hours := s.Cold.ReservedHours; hours != 0 {
				kept = toCell(r.hours(hours))
			}
			state := verdictBadge(status.JudgeBroker(s.BrokerState).Cold)
			t.add(s.title(), state, serverconf.Masked("", s.Cold.Path),
				countCell(s.Cold.Segments.Ok, s.Cold.Segments.V),
				bytesCell(s.Cold.Bytes.Or(-1)), bytesCell(s.Cold.BacklogBytes.Or(-1)), kept)
		}
	}
	r.addTable("Cold storage", "cold", t)
}

// addTopicRetention lists the topics that do not follow the log's retention.
func (r *request) addTopicRetention(brokers []adminclient.Broker) {
	where := map[[2]string][]string{} // By topic and retention.
	settings := map[string]adminext.StatusTable{}
	for b, config := range askEach(r, brokers, r.admin.BrokerConfig) {
		settings[b.Name] = config
	}
	r.eachTopicConfig(brokers, func(b adminclient.Broker, c *body.TopicConfig, _ bool) {
		if kept := r.ownRetention(c, settings[b.Name]); kept != "" {
			key := [2]string{c.TopicName, kept}
			where[key] = append(where[key], b.Name)
		}
	})
	t := newTable("Topic", "Retention", "Broker groups")
	t.Empty = "No broker reports a topic with a retention of its own."
	keys := slices.SortedFunc(maps.Keys(where), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
	for _, key := range paged(r, t, "topics", keys) {
		t.add(topicLink(key[0]), key[1], strings.Join(where[key], ", "))
	}
	r.add(block{Heading: r.T("Retention by topic"), Table: t})
}

// ownRetention returns "" for a topic that follows the log.
func (r *request) ownRetention(c *body.TopicConfig, broker adminext.StatusTable) string {
	if isCompacted(c) {
		return r.T("The last message of each key, for good")
	}
	if hours, _ := planner.RetentionHours(c.Attributes, broker); reserveHours(c) > 0 {
		return r.hours(hours)
	}
	return ""
}

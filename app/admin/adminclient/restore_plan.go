package adminclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
)

// RestoreQuery selects the deletion to undo. By default that is the newest one that is not restored everywhere.
type RestoreQuery struct {
	// Subject is adminext.TopicSubject or adminext.GroupSubject with a name.
	Subject string
	// ID selects a deletion by its id, and otherwise AtMs selects the one that was ordered at about that time.
	ID   string
	AtMs int64
	// Broker restricts the restoration to one broker group.
	Broker string
}

// RestorePlan says what a restoration does. After Client.Restore, it says what that has done.
type RestorePlan struct {
	// Steps has the deletions to undo, in their order. The last is the selected one. Before a consumer
	// group come the topics that were deleted with it, because its offsets in them need them.
	Steps []Deletion `json:"steps"`
	// Others has the further deletions of the subject that are not restored, the newest first.
	Others []Deletion `json:"others"`
	// Losses has a sentence for each kind of thing that does not come back.
	Losses []string `json:"losses"`
	// Gaps has the broker groups that could not be asked, or on which the restoration has failed.
	Gaps []HistoryGap `json:"gaps"`

	broker string // That of the query.
}

// PlanRestore asks every broker group what it has kept of a subject. It changes nothing. A plan that
// cannot be carried out is no error, but has a Refusal.
func (c *Client) PlanRestore(ctx context.Context, q RestoreQuery) (*RestorePlan, error) {
	kind, name, _ := strings.Cut(q.Subject, ":")
	isRestorable := kind+":" == adminext.TopicSubject || kind+":" == adminext.GroupSubject
	if name == "" || !isRestorable {
		return nil, fmt.Errorf("%.300q names neither a topic nor a consumer group", q.Subject)
	}
	roster, err := c.Roster(ctx, c.Cluster)
	if err != nil {
		return nil, err
	}
	err = roster.checkNotEmpty()
	if err != nil {
		return nil, err
	}
	brokers := roster.Groups()
	if q.Broker != "" && IndexOf(brokers, q.Broker) < 0 {
		return nil, fmt.Errorf("there is no broker group %q", q.Broker)
	}
	subjects := []string{q.Subject}
	if kind+":" == adminext.GroupSubject {
		subjects = append(subjects,
			adminext.TopicSubject+message.RetryPrefix+name, adminext.TopicSubject+message.DLQPrefix+name)
	}
	var lists [][]Deletion
	gaps := []HistoryGap{}
	for _, subject := range subjects {
		kept, err := c.deletionsOn(ctx, brokers, subject)
		if err != nil {
			return nil, err
		}
		lists = append(lists, kept.Deletions)
		gaps = append(gaps, kept.Gaps...)
		brokers = slices.DeleteFunc(brokers, func(b Broker) bool { return hasGap(gaps, b.Name) })
	}
	return planRestore(q, lists, gaps)
}

func hasGap(gaps []HistoryGap, broker string) bool {
	return slices.ContainsFunc(gaps, func(g HistoryGap) bool { return g.Broker == broker })
}

// planRestore takes the deletions of the subject, and then those of each topic that is deleted with it.
func planRestore(q RestoreQuery, lists [][]Deletion, gaps []HistoryGap) (*RestorePlan, error) {
	if q.Broker != "" {
		gaps = slices.DeleteFunc(gaps, func(g HistoryGap) bool { return g.Broker != q.Broker })
	}
	own := lists[0]
	chosen := q.choose(own, len(gaps) > 0)
	if chosen < 0 {
		return nil, q.notKept(gaps)
	}
	p := &RestorePlan{Others: []Deletion{}, Losses: []string{}, Gaps: gaps, broker: q.Broker}
	for _, topics := range lists[1:] {
		topics = slices.DeleteFunc(topics, func(d Deletion) bool {
			return d.Emptied || closestTo(own, d.TimeMs) != chosen
		})
		i := closestTo(topics, own[chosen].TimeMs)
		if i >= 0 {
			p.Steps = q.appendNarrowed(p.Steps, topics[i])
		}
	}
	p.Steps = q.appendNarrowed(p.Steps, own[chosen])
	for i, d := range own {
		if i != chosen && d.State != adminext.Restored {
			p.Others = q.appendNarrowed(p.Others, d)
		}
	}
	for _, d := range p.Steps {
		for _, part := range d.Parts {
			p.addLosses(part.Losses)
		}
	}
	return p, nil
}

// closestTo returns the index of the deletion that was ordered at about a time, or -1.
func closestTo(list []Deletion, ms int64) int {
	best := -1
	limit := sameDeletionWithinMs + 1
	for i := range list {
		distance := list[i].distanceMs(ms)
		if distance < limit {
			best = i
			limit = distance
		}
	}
	return best
}

// choose returns the index of the selected deletion, or -1. While a broker group is missing, no deletion
// is known to be restored everywhere. So a repetition of the command does not go on to an earlier one.
func (q RestoreQuery) choose(list []Deletion, incomplete bool) int {
	covered := func(d Deletion) bool { return len(q.appendNarrowed(nil, d)) > 0 }
	chosen := slices.IndexFunc(list, func(d Deletion) bool {
		narrowed := q.appendNarrowed(nil, d)
		if len(narrowed) == 0 {
			return false
		}
		return incomplete || narrowed[0].State != adminext.Restored
	})
	switch {
	case q.ID != "":
		chosen = slices.IndexFunc(list, func(d Deletion) bool {
			return slices.ContainsFunc(d.Parts, func(p DeletionPart) bool { return p.shortID() == q.ID })
		})
	case q.AtMs != 0:
		chosen = closestTo(list, q.AtMs)
	case chosen < 0:
		chosen = slices.IndexFunc(list, covered)
	}
	if chosen < 0 || !covered(list[chosen]) {
		return -1
	}
	return chosen
}

// appendNarrowed appends a deletion with the parts that the query covers, unless it covers none.
func (q RestoreQuery) appendNarrowed(list []Deletion, d Deletion) []Deletion {
	d.Parts = slices.DeleteFunc(slices.Clone(d.Parts), func(p DeletionPart) bool {
		return q.Broker != "" && p.Broker != q.Broker
	})
	if len(d.Parts) == 0 {
		return list
	}
	d.sumUp()
	return append(list, d)
}

func (q RestoreQuery) notKept(gaps []HistoryGap) error {
	err := fmt.Errorf("nothing to restore: no deletion of %s is kept that you may see", q.Subject)
	if q.ID != "" || q.AtMs != 0 || q.Broker != "" {
		err = fmt.Errorf("nothing to restore: no such deletion of %s is kept that you may see", q.Subject)
	}
	if len(gaps) > 0 {
		return fmt.Errorf("%w; try again later, because these broker groups have not answered: %v",
			err, DescribeGaps(gaps))
	}
	return err
}

// addLosses leaves out what a broker says of the offsets in a topic that an earlier step brings back.
func (p *RestorePlan) addLosses(losses []string) {
	for _, loss := range losses {
		mended := slices.ContainsFunc(p.Steps[:len(p.Steps)-1], func(d Deletion) bool {
			return strings.Contains(loss, " "+d.Name()+" ")
		})
		if !mended && !slices.Contains(p.Losses, loss) {
			p.Losses = append(p.Losses, loss)
		}
	}
}

// Selected returns the deletion that the query has selected.
func (p *RestorePlan) Selected() *Deletion { return &p.Steps[len(p.Steps)-1] }

// Done reports whether every broker group that has answered has restored its parts.
func (p *RestorePlan) Done() bool {
	return !slices.ContainsFunc(p.Steps, func(d Deletion) bool { return d.State != adminext.Restored })
}

// Refusal returns the obstacles of all broker groups, or nil if there is none.
func (p *RestorePlan) Refusal() error {
	var obstacles []string
	for _, d := range p.Steps {
		for _, part := range d.Parts {
			if part.Obstacle != "" {
				obstacles = append(obstacles, part.Broker+": "+part.Obstacle)
			}
		}
	}
	if len(obstacles) == 0 {
		return nil
	}
	return errors.New("nothing was changed; " + strings.Join(obstacles, "; "))
}

// Command returns the command line that undoes a deletion of the plan's subject.
func (p *RestorePlan) Command(d *Deletion) string {
	line := restoreCommand(d).With("-id %s", d.ID)
	if p.broker != "" {
		line = line.With("-broker %s", p.broker)
	}
	return line.String()
}

func restoreCommand(d *Deletion) cmdline.Line {
	if d.IsGroup() {
		return cmdline.Build("castor consumer restore %s", d.Name())
	}
	return cmdline.Build("castor topic restore %s", d.Name())
}

func deleteCommand(d *Deletion, cluster string) cmdline.Line {
	if d.IsGroup() {
		return cmdline.Build("mqadmin deleteSubGroup -c %s -g %s -r true", cluster, d.Name())
	}
	return cmdline.Build("mqadmin deleteTopic -c %s -t %s", cluster, d.Name())
}

// WayOn returns the command lines that free a name which is in use again, and then restore the selected
// deletion. It returns nil if no name is in use.
func (p *RestorePlan) WayOn() (lines []string) {
	selected := p.Selected()
	steps := p.Steps
	if len(selected.clustersInUse()) > 0 {
		steps = []Deletion{*selected} // The deletion of a consumer group includes its topics.
	}
	var again []string
	for _, d := range steps {
		clusters := d.clustersInUse()
		for _, cluster := range clusters {
			lines = append(lines, deleteCommand(&d, cluster).String())
		}
		// What has come back already is deleted again, and then belongs to the newest deletion.
		for _, part := range d.Parts {
			if part.State == adminext.Restored && slices.Contains(clusters, part.master.Cluster) {
				again = append(again, restoreCommand(&d).With("-broker %s", part.Broker).String())
			}
		}
	}
	if lines == nil {
		return nil
	}
	return slices.Concat(lines, again, []string{p.Command(selected)})
}

// clustersInUse returns the clusters in which the name is in use again.
func (d *Deletion) clustersInUse() []string {
	var masters []Broker
	for _, part := range d.Parts {
		if part.InUse {
			masters = append(masters, part.master)
		}
	}
	return Clusters(masters)
}

package adminclient

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// sameDeletionWithinMs bounds the time between two requests of one deletion.
const sameDeletionWithinMs = int64(time.Minute / time.Millisecond)

// DeletionPart is what one broker group has kept of a deletion.
type DeletionPart struct {
	Broker string `json:"broker"`
	adminext.Deletion

	master Broker
	rank   int // It counts the earlier deletions of the subject on this group in the same millisecond.
}

// shortID returns an id that selects the deletion to which the part belongs. It does not depend on
// the other parts, so it stays valid when a broker group returns.
func (p *DeletionPart) shortID() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %d %d", p.Subject, p.Broker, p.TimeMs, p.rank))
	return fmt.Sprintf("%x", sum[:4])
}

// Deletion is the deletion or the emptying of one subject on all broker groups. Its fields sum up
// those of its parts.
type Deletion struct {
	ID      string `json:"id"`
	Subject string `json:"subject"`
	Emptied bool   `json:"emptied"`
	// State is Restored only if all parts are.
	State            adminext.DeletionState `json:"state"`
	TimeMs           int64                  `json:"timeMs"`
	Messages         int64                  `json:"messages"`
	Offsets          int64                  `json:"offsets"`
	RestoredMessages int64                  `json:"restoredMessages"`
	// WholeUntilMs and UntilMs are the earliest of the parts, or 0 if all are unlimited.
	WholeUntilMs int64          `json:"wholeUntilMs"`
	UntilMs      int64          `json:"untilMs"`
	Parts        []DeletionPart `json:"parts"`
}

// Name returns the name of the topic or the consumer group.
func (d *Deletion) Name() string {
	_, name, _ := strings.Cut(d.Subject, ":")
	return name
}

// IsGroup reports whether the subject is a consumer group.
func (d *Deletion) IsGroup() bool { return strings.HasPrefix(d.Subject, adminext.GroupSubject) }

// Brokers returns the sorted names of the broker groups that have a part.
func (d *Deletion) Brokers() (names []string) {
	for _, p := range d.Parts {
		names = append(names, p.Broker)
	}
	slices.Sort(names)
	return names
}

// distanceMs returns the time between a moment and the nearest part.
func (d *Deletion) distanceMs(ms int64) int64 {
	last := d.Parts[len(d.Parts)-1].TimeMs
	return max(d.Parts[0].TimeMs-ms, ms-last, 0)
}

// sumUp derives the fields other than the id from the parts.
func (d *Deletion) sumUp() {
	first := d.Parts[0]
	*d = Deletion{
		ID: d.ID, Subject: first.Subject, Emptied: first.Emptied, TimeMs: first.TimeMs, State: adminext.Restored,
		Parts: d.Parts,
	}
	earliest := func(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }
	for _, p := range d.Parts {
		d.Messages += p.Messages
		d.Offsets += p.Offsets
		d.RestoredMessages += p.RestoredMessages
		d.WholeUntilMs = earliest(d.WholeUntilMs, p.WholeUntilMs)
		d.UntilMs = earliest(d.UntilMs, p.UntilMs)
		if p.State != adminext.Restored && d.State != adminext.Restoring {
			d.State = p.State
		}
	}
}

// continuesWith reports whether a later part belongs to the deletion.
func (d *Deletion) continuesWith(p DeletionPart) bool {
	last := d.Parts[len(d.Parts)-1]
	return p.Subject == last.Subject && p.Emptied == last.Emptied && p.TimeMs-last.TimeMs <= sameDeletionWithinMs &&
		p.Topic == last.Topic && !slices.Contains(d.Brokers(), p.Broker)
}

// joinDeletions returns the deletions that the parts belong to, the newest first.
func joinDeletions(parts []DeletionPart) []Deletion {
	slices.SortFunc(parts, func(a, b DeletionPart) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.TimeMs, b.TimeMs),
			cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.ID, b.ID))
	})
	for i := 1; i < len(parts); i++ {
		previous := &parts[i-1]
		p := &parts[i]
		if p.Subject == previous.Subject && p.TimeMs == previous.TimeMs && p.Broker == previous.Broker {
			p.rank = previous.rank + 1
		}
	}
	slices.SortStableFunc(parts, func(a, b DeletionPart) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.TimeMs, b.TimeMs), cmp.Compare(a.rank, b.rank))
	})
	list := []Deletion{}
	for _, p := range parts {
		if len(list) == 0 || !list[len(list)-1].continuesWith(p) {
			list = append(list, Deletion{ID: p.shortID()})
		}
		d := &list[len(list)-1]
		d.Parts = append(d.Parts, p)
		d.sumUp()
	}
	slices.Reverse(list)
	slices.SortStableFunc(list, func(a, b Deletion) int { return cmp.Compare(b.TimeMs, a.TimeMs) })
	return list
}

// Deletions holds what the broker groups have kept.
type Deletions struct {
	Deletions []Deletion `json:"deletions"` // The newest comes first.
	// More is set if a broker group has left out older ones.
	More bool `json:"more"`
	// Gaps has the broker groups that have not told their deletions.
	Gaps []HistoryGap `json:"gaps"`
}

// Deletions asks every broker group for the deletions that an adminext.DeletionQuery with this subject
// selects, and joins them.
func (c *Client) Deletions(ctx context.Context, subject string) (*Deletions, error) {
	roster, err := c.Roster(ctx, c.Cluster)
	if err != nil {
		return nil, err
	}
	err = roster.checkNotEmpty()
	if err != nil {
		return nil, err
	}
	return c.deletionsOn(ctx, roster.Groups(), subject)
}

// deletionsOn is Deletions for some broker groups. A subject with a name selects only that name.
func (c *Client) deletionsOn(ctx context.Context, brokers []Broker, subject string) (*Deletions, error) {
	answers := make([]adminext.Deletions, len(brokers))
	errs := make([]error, len(brokers))
	cluster.Parallel(brokers, func(i int, b Broker) {
		errs[i] = b.Masterless()
		if errs[i] == nil {
			answers[i], errs[i] = c.listDeletions(ctx, b.Addr, subject)
		}
	})
	all := &Deletions{Gaps: []HistoryGap{}}
	var parts []DeletionPart
	for i, b := range brokers {
		switch {
		case Code(errs[i]) == code.NoPermission:
			return nil, errs[i]
		case Code(errs[i]) == code.RequestCodeNotSupported:
			all.Gaps = append(all.Gaps, HistoryGap{b.Name, errKeepsNoDeletions.Error()})
		case errs[i] != nil:
			all.Gaps = append(all.Gaps, HistoryGap{b.Name, errs[i].Error()})
		}
		all.More = all.More || answers[i].Omitted > 0
		for _, d := range answers[i].Deletions {
			if d.PartOf == "" {
				parts = append(parts, DeletionPart{Broker: b.Name, Deletion: d, master: b})
			}
		}
	}
	all.Deletions = joinDeletions(parts)
	return all, nil
}

// CanRestore reports whether all of some brokers are known to keep what the deletion of a topic removes.
func (c *Client) CanRestore(ctx context.Context, brokers []Broker, topic string) bool {
	kept, err := c.deletionsOn(ctx, brokers, adminext.TopicSubject+topic)
	return err == nil && len(kept.Gaps) == 0
}

var errKeepsNoDeletions = errors.New("the broker keeps no deletions to undo; that needs Castor")

func (c *Client) listDeletions(ctx context.Context, addr, subject string) (adminext.Deletions, error) {
	q := adminext.DeletionQuery{Subject: subject}
	req := request{Code: code.ListDeletions, Body: fastjson.Marshal(&q), Timeout: statsTimeout}
	return decodeValue[adminext.Deletions](c.Call(ctx, addr, req))
}

// DescribeGaps names each broker group with its reason.
func DescribeGaps(gaps []HistoryGap) string {
	var texts []string
	for _, g := range gaps {
		texts = append(texts, fmt.Sprintf("%s (%s)", g.Broker, g.Reason))
	}
	return strings.Join(texts, ", ")
}

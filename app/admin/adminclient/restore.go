package adminclient

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// restorePoll is the time between two questions about a restoration or its route.
	restorePoll = 250 * time.Millisecond
	// restoreTimeout bounds the wait for the next master of a broker group, and that for a route.
	restoreTimeout = time.Minute
)

// Restore carries out a plan, and records the outcome in it. It changes nothing if the plan has a Refusal.
// It follows a broker group through a failover. A group on which it fails becomes one of the plan's gaps,
// and a new plan finishes the rest. The brokers go on with what they have begun when ctx ends.
//
// progress gets each part that is still being restored, one call at a time.
func (c *Client) Restore(ctx context.Context, p *RestorePlan, progress func(DeletionPart)) error {
	err := p.Refusal()
	if err != nil {
		return err
	}
	var mu sync.Mutex
	report := func(part DeletionPart) {
		mu.Lock()
		defer mu.Unlock()
		progress(part)
	}
	for i := range p.Steps {
		d := &p.Steps[i]
		errs := make([]error, len(d.Parts))
		cluster.Parallel(d.Brokers(), func(j int, _ string) {
			// A consumer group waits for its topics, because its offsets in them would be lost.
			if d.Parts[j].State != adminext.Restored && !hasGap(p.Gaps, d.Parts[j].Broker) {
				errs[j] = c.restorePart(ctx, &d.Parts[j], report)
			}
		})
		d.sumUp()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		for j, err := range errs {
			p.addLosses(d.Parts[j].Losses)
			if Code(err) == code.NoPermission {
				return err
			}
			if err != nil {
				p.Gaps = append(p.Gaps, HistoryGap{d.Parts[j].Broker, err.Error()})
			}
		}
	}
	p.addLosses(c.lossesAfter(ctx, p))
	return nil
}

// restorePart undoes a deletion on one broker group, and waits for the route of a topic.
func (c *Client) restorePart(ctx context.Context, part *DeletionPart, progress func(DeletionPart)) error {
	answered := c.Clock.Now()
	for {
		err := c.advance(ctx, part)
		switch {
		case err == nil && part.State == adminext.Restored:
			return c.awaitRoute(ctx, part)
		case err == nil:
			answered = c.Clock.Now()
			progress(*part)
		case isFinal(err) || c.Clock.Now().Sub(answered) > restoreTimeout:
			return err
		default:
			masters, _ := c.Masters(ctx) // Without an answer, the last master is asked again.
			if masters[part.Broker] != "" {
				part.master.Addr = masters[part.Broker]
			}
		}
		err = pause(ctx, restorePoll)
		if err != nil {
			return err
		}
	}
}

// advance updates a part with one request. It only watches a restoration that runs, because the history
// records each UNDO_DELETION.
func (c *Client) advance(ctx context.Context, part *DeletionPart) error {
	if part.State == adminext.Restoring {
		list, err := c.listDeletions(ctx, part.master.Addr, part.Subject)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(list.Deletions, func(d adminext.Deletion) bool { return d.ID == part.ID })
		if i >= 0 && list.Deletions[i].State != adminext.Kept {
			part.Deletion = list.Deletions[i]
			return nil
		}
	}
	u := adminext.Restoration{Subject: part.Subject, ID: part.ID}
	req := request{Code: code.UndoDeletion, Body: fastjson.Marshal(&u), Timeout: statsTimeout}
	d, err := decodeValue[adminext.Deletion](c.Call(ctx, part.master.Addr, req))
	if err == nil {
		part.Deletion = d
	}
	return err
}

// isFinal reports whether the next master would give the same answer.
func isFinal(err error) bool {
	return slices.Contains([]code.Response{
		code.NoPermission, code.InvalidParameter, code.RequestCodeNotSupported, code.SystemError,
	}, Code(err))
}

// awaitRoute waits until each name server that answers has the broker group in the route of a topic.
func (c *Client) awaitRoute(ctx context.Context, part *DeletionPart) error {
	topic, isTopic := strings.CutPrefix(part.Subject, adminext.TopicSubject)
	if !isTopic || part.Emptied {
		return nil
	}
	lacks := func(nameServer string) bool {
		route, err := c.At(nameServer).Route(ctx, topic)
		if err != nil {
			return Code(err) == code.TopicNotExist
		}
		restored := func(q body.QueueData) bool { return q.BrokerName == part.Broker }
		return !slices.ContainsFunc(route.QueueDatas, restored)
	}
	began := c.Clock.Now()
	for _, nameServer := range c.NameServers {
		for lacks(nameServer) {
			if c.Clock.Now().Sub(began) > restoreTimeout {
				return fmt.Errorf("%s is restored, but the name server %s has no route to it yet", topic, nameServer)
			}
			err := pause(ctx, restorePoll)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// lossesAfter returns the losses that show only once a plan is carried out.
func (c *Client) lossesAfter(ctx context.Context, p *RestorePlan) (losses []string) {
	for _, d := range p.Steps {
		if d.State == adminext.Restored && d.RestoredMessages < d.Messages {
			losses = append(losses, fmt.Sprintf("%d messages of %s have not come back, because they have expired.",
				d.Messages-d.RestoredMessages, d.Subject))
		}
	}
	d := p.Selected()
	if d.IsGroup() || d.Emptied || len(p.Gaps) > 0 {
		return losses
	}
	list := c.lostOrderList(ctx, d.Name())
	if list != "" {
		losses = append(losses, fmt.Sprintf("The name servers have no queue list for this ordered topic. "+
			"To set it, run %v", cmdline.Build("mqadmin updateOrderConf -t %s -m put -v %s", d.Name(), list)))
	}
	return losses
}

// lostOrderList returns the list of all queues of an ordered topic if the name servers have none, or else "".
// The tools delete that list with the topic, and no broker knows whether an operator had edited it.
func (c *Client) lostOrderList(ctx context.Context, topic string) string {
	_, err := c.KV(ctx, OrderNamespace, topic)
	if Code(err) != code.QueryNotFound {
		return ""
	}
	brokers, _ := c.TopicBrokers(ctx, topic) // Without a route there is no list to suggest.
	var items []string
	for _, b := range WithoutStandbys(brokers) {
		t, err := c.TopicConfig(ctx, b.Addr, topic)
		if err == nil && t.Order && !b.Static {
			items = append(items, fmt.Sprintf("%s:%d", b.Name, t.WriteQueueNums))
		}
	}
	return strings.Join(items, ";")
}

func pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
		return nil
	}
}

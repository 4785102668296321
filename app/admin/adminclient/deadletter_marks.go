package adminclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// A resend marks its letters in batches. If its process is killed, those of one batch stay open.
const (
	markBatch = 64
	// lastMarkTimeout bounds the marking of what an interrupted resend has sent.
	lastMarkTimeout = 20 * time.Second
)

// DeadLetterCounts describes the dead letters of a group on a broker, with the ranges that were
// resent or dismissed. Without a group it has the totals of all groups that the caller may see.
func (c *Client) DeadLetterCounts(
	ctx context.Context, addr, group string,
) (map[string]adminext.DeadLetterCount, error) {
	req := request{Code: code.GetDeadLetters, Body: []byte(group)}
	return decodeValue[map[string]adminext.DeadLetterCount](c.Call(ctx, addr, req))
}

// CountDeadLetters returns a broker's totals for at least the given consumer groups, or else for all. On a
// neighbor that keeps no marks, every stored dead letter counts as open.
func (c *Client) CountDeadLetters(
	ctx context.Context, b Broker, groups ...string,
) (map[string]adminext.DeadLetterCount, error) {
	counts, err := c.DeadLetterCounts(ctx, b.Addr, "")
	if Code(err) != code.RequestCodeNotSupported || !c.IsNeighbor(b) {
		return counts, err
	}
	topics, err := c.Topics(ctx)
	counts = map[string]adminext.DeadLetterCount{}
	for _, topic := range topics {
		group, isDead := strings.CutPrefix(topic, message.DLQPrefix)
		isWanted := len(groups) == 0 || slices.Contains(groups, group)
		if !isDead || !isWanted {
			continue
		}
		stats, err := c.TopicStats(ctx, []Broker{b}, topic)
		if Code(err) == code.TopicNotExist {
			continue
		} else if err != nil {
			return nil, err
		}
		for _, q := range stats.OffsetTable {
			n := counts[group].Total + q.MaxOffset - q.MinOffset
			counts[group] = adminext.DeadLetterCount{Total: n, Open: n}
		}
	}
	return counts, err
}

// SplitDeadLetters is OpenDeadLetters, but beside another cluster it returns the spans of brokers without
// marks instead of failing. Resending those as open ones would repeat them each time.
func (c *Client) SplitDeadLetters(ctx context.Context, group string, spans []Span) (open, unmarked []Span, _ error) {
	for _, s := range spans {
		part, err := c.OpenDeadLetters(ctx, group, []Span{s})
		if Code(err) == code.RequestCodeNotSupported && c.Cluster != "" {
			unmarked = append(unmarked, s)
		} else if err != nil {
			return nil, nil, err
		}
		open = append(open, part...)
	}
	return open, unmarked, nil
}

// OpenDeadLetters returns the parts of spans that were neither resent nor dismissed. It fails with
// REQUEST_CODE_NOT_SUPPORTED for a broker that does not remember that.
func (c *Client) OpenDeadLetters(ctx context.Context, group string, spans []Span) (open []Span, _ error) {
	for _, s := range spans {
		counts, err := c.DeadLetterCounts(ctx, s.Queue.Addr, group)
		if err != nil {
			return nil, explainNoMarks(s.Queue, err)
		}
		for _, r := range counts[group].Handled {
			if r.QueueID != s.Queue.QueueID || r.End <= s.Begin || r.Begin >= s.End {
				continue
			}
			if s.Begin < r.Begin {
				open = append(open, Span{s.Queue, s.Begin, r.Begin})
			}
			s.Begin = r.End
		}
		if s.Begin < s.End {
			open = append(open, s)
		}
	}
	return open, nil
}

// DismissDeadLetters marks dead letters as needing no more work. They can still be read and resent.
func (c *Client) DismissDeadLetters(ctx context.Context, group string, spans []Span) error {
	for _, s := range spans {
		if err := c.markDeadLetters(ctx, group, &s, adminext.Dismissed); err != nil {
			return explainNoMarks(s.Queue, err)
		}
	}
	return nil
}

func explainNoMarks(q Queue, err error) error {
	if Code(err) == code.RequestCodeNotSupported {
		return fmt.Errorf("%s does not remember which dead letters were resent or dismissed: %w", q.BrokerName, err)
	}
	return err
}

// markDeadLetters marks a span, which may be empty. It follows a failover.
func (c *Client) markDeadLetters(ctx context.Context, group string, s *Span, state adminext.State) error {
	if s.Begin >= s.End {
		return nil
	}
	data := fastjson.Marshal(&adminext.DeadLetterMarks{Group: group, Ranges: []adminext.DeadLetterRange{
		{QueueID: s.Queue.QueueID, Begin: s.Begin, End: s.End, State: state},
	}})
	return c.followFailover(ctx, &s.Queue, func() error {
		return c.Do(ctx, s.Queue.Addr, request{Code: code.MarkDeadLetters, Body: data})
	})
}

// resendSpan calls send for each letter of a span, and marks those that were sent, also after a failure.
func (c *Client) resendSpan(ctx context.Context, group string, s Span, send func(*Message) (sent bool, _ error)) error {
	sent := Span{s.Queue, s.Begin, s.Begin}
	mark := func(ctx context.Context) error {
		err := c.markDeadLetters(ctx, group, &sent, adminext.Resent)
		if err != nil && Code(err) != code.RequestCodeNotSupported {
			return fmt.Errorf(
				"the dead letters of %s from offset %d until before %d were resent, but still count as open: %w",
				s.Queue.BrokerName, sent.Begin, sent.End, err)
		}
		sent.Begin = sent.End
		return nil
	}
	var markErr error
	err := c.ScanSpans(ctx, []Span{s}, func(m *Message) error {
		isSent, err := send(m)
		if err != nil {
			return err
		}
		next := m.Record.QueueOffset() + 1
		if !isSent {
			if markErr = mark(ctx); markErr == nil {
				sent.Begin = next
				sent.End = next
			}
			return markErr
		}
		sent.End = next
		if sent.End-sent.Begin >= markBatch && ctx.Err() == nil {
			markErr = mark(ctx)
		}
		return markErr
	})
	if markErr != nil && ctx.Err() == nil {
		return markErr
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastMarkTimeout)
	defer cancel()
	return errors.Join(err, mark(last))
}

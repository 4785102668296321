package clustercmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/remoting/code"
)

// consumer prints the messages that a reader yields.
type consumer struct {
	*tool
	json      bool
	remaining int64 // Negative without -count.
	zone      *time.Location
	out       *bufio.Writer
	terminal  bool
	warned    bool
	search    *search // Nil without -where.
}

func defineConsume(flags *flag.FlagSet) func(context.Context, *tool) error {
	c := &consumer{}
	r := &reader{timeout: timeout}
	times := cli.TimeRangeFlags(flags)
	flags.BoolVar(&c.json, "json", false, "print each message as a JSON object, instead of its body")
	limit := flags.Uint("count", 0, "stop after this `number` of messages")
	flags.BoolVar(&r.follow, "follow", false, "wait for new messages, also through a failover")
	cli.Short(flags, "f", "follow")
	flags.StringVar(&r.tags, "tag", "", "only messages with one of these `tags`, as in 'Paid || Sent'")
	where := flags.String("where", "", "only messages whose properties or JSON fields meet this `condition`")
	flags.StringVar(&r.group, "group", "", "start at the offsets of this consumer `group`, and move them")
	cli.Short(flags, "g", "group")
	return func(ctx context.Context, t *tool) (err error) {
		zone := t.Zone()
		r.fromMs, r.untilMs, err = times.Millis(time.Now(), zone)
		if err != nil {
			return err
		}
		if _, err := cli.ParseTags(r.tags); err != nil {
			return fmt.Errorf("-tag: %w", err)
		}
		c.tool = t
		c.zone = cmp.Or(zone, time.UTC)
		c.remaining = -1
		flags.Visit(func(f *flag.Flag) {
			if f.Name == "count" {
				c.remaining = int64(*limit)
			}
		})
		if r.group != "" && r.fromMs != 0 {
			return errors.New(
				"-from cannot be given with -group, which starts at its offsets; castor consumer reset moves them")
		}
		c.out = bufio.NewWriter(t.Stdout)
		c.terminal = cli.IsTerminal(t.Stdout)
		r.client = t.client
		r.topic = t.operand
		r.remarkf = t.Remarkf
		if *where != "" {
			c.search, err = newSearch(t.Env, *where, r, c.zone)
			if err != nil {
				return err
			}
			r.remarkf = c.search.remarkf
		}
		// With a handler, a write to a closed pipe returns an error instead of ending the process.
		signal.Notify(brokenPipes, syscall.SIGPIPE)
		if err := c.run(ctx, r); !errors.Is(err, syscall.EPIPE) {
			return err
		}
		return nil
	}
}

// brokenPipes is never read. It belongs to the process, because a signal for a channel that a
// command has made in virtual time would end that process.
var brokenPipes = make(chan os.Signal, 1)

func (c *consumer) run(ctx context.Context, r *reader) error {
	missing := c.warnOfMissingMasters(ctx, "if it has the topic, messages may be missing")
	if err := r.open(ctx); adminclient.Code(err) == code.TopicNotExist {
		return c.missingTopic(ctx, c.operand, "")
	} else if err != nil {
		return err
	}
	err := c.read(ctx, r)
	if c.search == nil || errors.Is(err, syscall.EPIPE) {
		return err
	}
	c.search.summarize(ctx)
	return cmp.Or(err, c.search.verdict(missing))
}

func (c *consumer) read(ctx context.Context, r *reader) error {
	for c.remaining != 0 && !r.done() {
		progress, err := r.round(ctx, c.print)
		// Only what has been written is committed.
		if flushErr := c.out.Flush(); flushErr != nil {
			return flushErr
		}
		commitErr := r.commit(ctx)
		isCommitRefused := commitErr != nil && !isTransient(commitErr)
		switch {
		case err != nil || isCommitRefused:
			return errors.Join(err, commitErr)
		case cli.ReaderLeft(c.Stdout):
			return commitErr
		case c.remaining == 0 || r.done():
		case ctx.Err() == nil && progress:
		case ctx.Err() == nil && clock.Pause(ctx, pollInterval):
		case r.follow:
			return commitErr
		default:
			return errors.Join(errors.New("interrupted"), commitErr)
		}
	}
	// The last commit must outlast a failover too.
	err := r.commit(ctx)
	for start := time.Now(); err != nil && time.Since(start) < r.timeout && clock.Pause(ctx, pollInterval); {
		_ = r.readRoute(ctx) // The commit tells what is wrong.
		err = r.commit(ctx)
	}
	return err
}

// print writes a message, and reports whether more are wanted.
func (c *consumer) print(m *adminclient.Message, q adminclient.Queue) (more bool, _ error) {
	if c.search != nil && !c.search.matches(m) {
		return true, nil
	}
	text, err := c.format(m, q)
	if err != nil {
		return false, fmt.Errorf("consuming stopped at an unreadable message body on %s, queue %d, offset %d: %w",
			q.BrokerName, q.QueueID, m.OffsetIn(q), err)
	}
	if c.terminal || c.json { // A body that goes into a pipe stays as it is.
		text = []byte(printable.Text(string(text)))
	}
	_, err = c.out.Write(text)
	if c.search != nil { // The next match may be far away, and the progress must not split this one.
		err = c.out.Flush()
	}
	c.remaining--
	return c.remaining != 0, err
}

func (c *consumer) format(m *adminclient.Message, q adminclient.Queue) ([]byte, error) {
	if !c.json {
		text, err := m.Body()
		return append(text[:len(text):len(text)], '\n'), err
	}
	text, unpackErr := formatLine(m, q, c.zone)
	if unpackErr != nil {
		c.Remarkf("warning: the line of message %s has its body only as it is stored: %v", m.ID(), unpackErr)
	}
	if !c.warned && !utf8.Valid(m.Record.Properties()) {
		c.warned = true
		c.Remarkf("warning: message %s has properties that are not UTF-8; such bytes are printed as U+FFFD, "+
			"and kept in propertiesBase64", m.ID())
	}
	return text, nil
}

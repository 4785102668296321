package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/content"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/rocketmq/jsonline"
)

const (
	// maxSearchedBytes is the largest body that consume prints.
	maxSearchedBytes = 64 << 20
	// maxNamedMessages bounds the warnings about single messages.
	maxNamedMessages = 20
	// A terminal has one line of progress, which is replaced. A file gets a new line each time.
	terminalProgress = 500 * time.Millisecond
	fileProgress     = 2 * time.Second
)

const consumeDetails = `It moves no offsets unless -group is given.

-where takes a condition in SQL92. A plain name is a property, such as region, TAGS or KEYS.
body.customer.id, body.items[0], body.items[*].sku and body['unit price'] are fields of a JSON body,
and body is its whole text. The operators are = <> < <= > >= BETWEEN, IN, IS NULL, CONTAINS,
STARTSWITH, ENDSWITH, NOT, AND and OR. Standard error shows the progress, and what could not be
searched. Ctrl-C stops the search. Its exit code is 3 if a broker group or a body could not be read.`

// search is the filter of consume -where, with its reports on standard error.
type search struct {
	env      cli.Env
	filter   *content.Filter
	reader   *reader
	zone     *time.Location
	terminal bool

	tally           content.Tally
	began, reported time.Time
	hasOpenLine     bool
	reachedMs       int64
	lastMatch       *adminclient.Message
}

func newSearch(env cli.Env, condition string, r *reader, zone *time.Location) (*search, error) {
	if r.group != "" {
		return nil, errors.New("with -where, the consumer group would lose the other messages; leave out -group")
	}
	filter, err := content.NewFilter(condition, "", maxSearchedBytes)
	if err != nil {
		return nil, fmt.Errorf("-where: %w", err)
	}
	now := time.Now()
	return &search{
		env: env, filter: filter, reader: r, zone: zone, terminal: cli.IsTerminal(env.Stderr),
		began: now, reported: now,
	}, nil
}

func (s *search) matches(m *adminclient.Message) bool {
	one, _ := s.filter.Examine(m)
	s.tally.Add(one)
	s.reachedMs = m.Record.StoreTimestamp()
	if s.reader.follow { // It has no end at which to tell of a new kind of gap.
		s.warnOfFirstGap(one)
	}
	if one.Incomparable > 0 && s.tally.Incomparable <= maxNamedMessages {
		s.remarkf("warning: the condition cannot be evaluated for the message %q", m.ID())
	}
	s.showProgress()
	if one.Matched > 0 {
		s.lastMatch = m
		s.clearLine()
	}
	return one.Matched > 0
}

func (s *search) warnOfFirstGap(one content.Tally) {
	for _, gap := range s.filter.Gaps(one) {
		if slices.Contains(s.filter.Gaps(s.tally), gap) {
			s.remarkf("warning: not searched so far: %s", gap)
		}
	}
}

func (s *search) showProgress() {
	interval := fileProgress
	if s.terminal {
		interval = terminalProgress
	}
	hasCaughtUp := s.reader.follow && s.reachedMs >= s.began.UnixMilli()
	if hasCaughtUp || time.Since(s.reported) < interval {
		return
	}
	s.reported = time.Now()
	text := fmt.Sprintf("Examined: %d. Matches: %d.", s.tally.Examined, s.tally.Matched)
	if percent, known := s.reader.percentRead(); known {
		text = fmt.Sprintf("%d%% searched. %s", percent, text)
	}
	if !s.terminal {
		s.remarkf("%s", text)
		return
	}
	s.clearLine()
	_, _ = fmt.Fprint(s.env.Stderr, text, " Ctrl-C stops.")
	s.hasOpenLine = true
}

func (s *search) clearLine() {
	if s.hasOpenLine {
		_, _ = fmt.Fprint(s.env.Stderr, "\r\x1b[K")
		s.hasOpenLine = false
	}
}

func (s *search) remarkf(format string, args ...any) {
	s.clearLine()
	s.env.Remarkf(format, args...)
}

// summarize says what was searched, and what to do next.
func (s *search) summarize(ctx context.Context) {
	s.remarkf("Messages examined: %d. Matches: %d.", s.tally.Examined, s.tally.Matched)
	for _, gap := range s.filter.Gaps(s.tally) {
		s.remarkf("warning: not searched: %s", gap)
	}
	for _, hint := range s.filter.Hints(s.tally) {
		s.remarkf("warning: %s", hint)
	}
	if ctx.Err() != nil && s.reachedMs != 0 && !s.reader.hasFailed {
		s.remarkf("To go on from here, use -from %s",
			time.UnixMilli(s.reachedMs).In(s.zone).Format(jsonline.TimeLayout))
	}
	if m := s.lastMatch; m != nil {
		s.remarkf("To see what the consumer groups have done with the last match (-json prints every id):\n  %s",
			findLine(m.ID(), m.Topic()))
	}
}

// verdict fails if a match may be missing. A body of another kind, such as text, cannot be one.
func (s *search) verdict(missing []adminclient.Broker) error {
	if len(missing) == 0 && s.tally.Damaged+s.tally.TooLong == 0 {
		return nil
	}
	return &cli.Exit{Code: incompleteCode, Err: errors.New("the search was incomplete, so there may be more")}
}

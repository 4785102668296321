package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/server/service"
	"github.com/castor-mq/castor/internal/base/clock"
)

const (
	// readyTimeout is how long a host whose parts have all started may take to get ready. Its
	// service then becomes active without that, because readiness can depend on hosts that the
	// operator starts only after this one, or on the end of a drain.
	readyTimeout = 5 * time.Second
	// statusPoll is the time between two updates of an active service's status.
	statusPoll = 2 * time.Second
)

// report tells the service manager when the host has started and whether it is ready.
func (s *Server) report(ctx context.Context) {
	var shown string
	update := func() (isReady bool) {
		status := "ready"
		err := s.trouble(ctx)
		if err != nil {
			status = "not ready: " + err.Error()
		}
		if status != shown && ctx.Err() == nil {
			service.SetStatus(status)
			shown = status
		}
		return err == nil
	}
	for lastStarting := time.Now(); !update() && time.Since(lastStarting) < readyTimeout; {
		if !clock.Pause(ctx, 2*readyPoll) {
			return
		}
		if slices.ContainsFunc(s.parts, (*part).isStarting) {
			lastStarting = time.Now()
		}
	}
	if ctx.Err() == nil {
		service.Started()
	}
	for clock.Pause(ctx, statusPoll) {
		update()
	}
}

// isStarting reports whether the part has yet to start, and needs no other host for that.
func (p *part) isStarting() bool { return !p.serves.Load() && !p.awaitsGroup.Load() }

// trouble returns why a part does not serve, or else why the host is not ready.
func (s *Server) trouble(ctx context.Context) error {
	var errs []error
	for _, p := range s.parts {
		switch failure := p.failure.Load(); {
		case p.serves.Load():
		case p.awaitsGroup.Load():
			errs = append(errs, fmt.Errorf("broker: waiting until %s has created the broker group", s.file.Hosts[0]))
		case failure != nil:
			errs = append(errs, fmt.Errorf("%s: restarting after this failure: %w", p.name, *failure))
		default:
			errs = append(errs, fmt.Errorf("%s: starting", p.name))
		}
	}
	if errs != nil {
		return errors.Join(errs...)
	}
	return s.ready(ctx)
}

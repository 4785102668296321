package auth

import (
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// refusalsPerSecond bounds the log lines that clients without any rights can cause.
	refusalsPerSecond = 50
	// samplePassword appears in the files and the manual of Apache RocketMQ.
	samplePassword = "12345678"
)

// Audit logs and counts refusals and administrative changes. It never receives a password or a
// signature.
type Audit struct {
	Unauthenticated, Unauthorized atomic.Int64
	// deniedProbes are left out of Unauthorized, because the status tries a probe for any user.
	deniedProbes atomic.Int64

	log   *zap.Logger
	clock clock.Clock

	mu      sync.Mutex
	second  int64
	logged  int64 // Refusals that were logged in that second.
	byOwner map[limits.Owner]int64
	omitted int // Refusals since the last one that was logged.
}

func newAudit(log *zap.Logger, clk clock.Clock) *Audit {
	return &Audit{log: log.Named("audit"), clock: clk, byOwner: map[limits.Owner]int64{}}
}

// Changed records an administrative request and its outcome.
func (a *Audit) Changed(caller *Caller, err error, details ...zap.Field) {
	message := "change made"
	if err != nil {
		message = "change failed"
	}
	a.log.Info(message, append(caller.logFields(details), zap.Error(err))...)
}

// PasswordsRead records that a super user has received passwords.
func (a *Audit) PasswordsRead(caller *Caller) {
	a.log.Info("passwords read by a super user", caller.logFields(nil)...)
}

// WarnOfSamplePasswords names the users whose password is publicly known.
func (a *Audit) WarnOfSamplePasswords(users ...*User) {
	for _, u := range users {
		if u.Secret.Reveal() == samplePassword {
			a.log.Warn("a user has the password of RocketMQ's samples; change it", zap.String("user", u.Name))
		}
	}
}

func (a *Audit) refuse(counter *atomic.Int64, caller *Caller, reason string, details ...zap.Field) error {
	a.record("request refused", counter, caller, reason, details)
	return code.New(code.NoPermission, "%s", reason)
}

func (a *Audit) record(text string, counter *atomic.Int64, caller *Caller, reason string, details []zap.Field) {
	counter.Add(1)
	if omitted, ok := a.reserveLine(caller.Owner()); ok {
		fields := append(caller.logFields(details), zap.String("reason", reason))
		if omitted > 0 {
			fields = append(fields, zap.Int("omittedBefore", omitted))
		}
		a.log.Info(text, fields...)
	}
}

func (a *Audit) reserveLine(owner limits.Owner) (omitted int, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if second := a.clock.NowMs() / 1000; second != a.second {
		a.second = second
		a.logged = 0
		clear(a.byOwner)
	}
	if !limits.Fits(refusalsPerSecond, a.logged, a.byOwner[owner], 1) {
		a.omitted++
		return 0, false
	}
	a.logged++
	a.byOwner[owner]++
	omitted, a.omitted = a.omitted, 0
	return omitted, true
}

func (c *Caller) logFields(details []zap.Field) []zap.Field {
	return append([]zap.Field{
		zap.String("request", c.operation.String()), zap.String("user", c.Name()),
		zap.Bool("signed", c.Verified), zap.String("source", c.place()),
	}, details...)
}

package auth

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/follow"
	"github.com/castor-mq/castor/internal/base/lifecycle"
)

// followInterval is the time between two looks at a file of credentials.
const followInterval = time.Second

// Followed holds the credentials with which a server signs. If its settings name a file, it takes a new password from
// that. It is safe for concurrent use.
type Followed struct {
	setting string
	lookup  func(name string) *User
	log     *zap.Logger
	file    *follow.Files // It is nil if the setting has the credentials themselves.
	// Invariant: the access key never changes.
	present atomic.Pointer[Credentials]
}

// Follow reads a setting as ParseCredentials does. lookup returns a user as the brokers have it, or nil. A new
// password counts only once that user has it, so a wrong file cannot lock a running server out.
func Follow(setting string, lookup func(name string) *User, log *zap.Logger) (*Followed, error) {
	f := &Followed{setting: setting, lookup: lookup, log: log}
	if path, isFile := strings.CutPrefix(setting, "file:"); isFile {
		f.file = follow.New(os.ReadFile, f.load, path)
	}
	first, err := ParseCredentials(setting)
	f.present.Store(&first)
	return f, err
}

// Credentials returns those that are in use.
func (f *Followed) Credentials() Credentials { return *f.present.Load() }

func (f *Followed) load() error {
	next, err := ParseCredentials(f.setting)
	present := f.Credentials()
	switch {
	case err != nil || next == present:
		return err
	case next.AccessKey != present.AccessKey:
		return fmt.Errorf("the server signs as %s until it is restarted", present.AccessKey)
	case !f.lookup(next.AccessKey).HasPassword(next.SecretKey):
		return fmt.Errorf("the user %s does not have the password of %s", next.AccessKey, f.setting)
	}
	f.present.Store(&next)
	return nil
}

// Reload reads the file now, and returns an error while its content is not in use.
func (f *Followed) Reload() error {
	if f.file == nil {
		return nil
	}
	isNews, err := f.file.Reload()
	if isNews && err != nil {
		f.log.Warn("the file of the server's own user has changed; the former password stays in use", zap.Error(err))
	} else if isNews {
		f.log.Info("the file of the server's own user has changed; requests are signed with its password")
	}
	return err
}

// Run follows the file until ctx ends.
func (f *Followed) Run(ctx context.Context, clk clock.Clock) {
	if f.file == nil {
		return
	}
	for range lifecycle.Ticks(ctx, clk, followInterval, nil) {
		_ = f.Reload() // It logs a failure.
	}
}

// Package access keeps a broker's users and their rules as replicated state.
//
// Users that the configuration defines are valid from the start, before the group has a master.
// The first master stores them, and the stored version counts from then on. Package auth makes the
// decisions, and package rpc declares the permission that each request needs.
package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/follow"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/removal"
)

// Deps holds the dependencies of a Service.
type Deps struct {
	Config func() *conf.Broker
	Clock  clock.Clock
	FS     vfs.FS
	Log    *zap.Logger
	State  *State
}

// Service manages the users of a broker.
type Service struct {
	*auth.Checker
	Watches auth.Watches
	// Removals is told of deleted users, rules and quotas. Set it before the first term starts.
	Removals *removal.Ledger

	deps        Deps
	journal     *journal.Journal
	definitions *definition.Writer
	level       func() format.Level
	configured  map[string]*auth.User // Constant after New.
	initial     auth.Credentials
	inner       *auth.Followed
	keyFile     *follow.Files
	newKeys     lifecycle.Signal // It holds a token after the keys have changed.
	controllers atomic.Pointer[[]netip.Addr]

	// namesByKey holds the names of the users that hasUserWithKey has found, so that it need not list all
	// users for each request.
	namesByKey sync.Map

	foreseeing sync.Mutex                          // Serializes the changes of foreseen.
	foreseen   atomic.Pointer[map[string]foreseen] // The map is never modified.

	claims   journal.Claims[definition.ID] // It has the users and quotas that are being changed.
	admitted admissions
}

// New reads the keys and the configured users. It must be called before the store is opened.
func New(d Deps) (_ *Service, err error) {
	cfg := d.Config()
	s := &Service{deps: d, configured: map[string]*auth.User{}, newKeys: lifecycle.NewSignal()}
	s.admitted.users = map[string]*auth.User{}
	s.admitted.quotas = map[string]bool{}
	if err := s.configureUsers(cfg); err != nil {
		return nil, err
	}
	d.State.inner = s.inner
	s.keyFile = follow.New(d.FS.ReadFile, s.loadKeys, s.keyPath())
	if err := s.loadKeys(); err != nil {
		return nil, fmt.Errorf("read authKeyPath: %w", err)
	}
	s.Checker, err = auth.NewChecker(auth.Options{
		Config: cfg.Auth, Home: cfg.RocketmqHome, FS: d.FS, Clock: d.Clock, Log: d.Log,
		Lookup: func(name string) (*auth.User, error) { return s.current(name), nil },
	})
	return s, err
}

func (s *Service) configureUsers(cfg *conf.Broker) (err error) {
	s.initial, err = auth.ParseCredentials(cfg.InitAuthenticationUser)
	if err = cmp.Or(err, s.configureSuperUser(s.initial)); err != nil {
		return fmt.Errorf("invalid initAuthenticationUser: %w", err)
	}
	s.inner, err = auth.Follow(cfg.InnerClientAuthenticationCredentials, s.current, s.deps.Log)
	if err = cmp.Or(err, s.configureSuperUser(s.Inner())); err != nil {
		return fmt.Errorf("invalid innerClientAuthenticationCredentials: %w", err)
	}
	if !cfg.MigrateAuthFromV1Enabled {
		return nil
	}
	if cfg.AclEnable && !cfg.AuthenticationEnabled {
		return errors.New("migrateAuthFromV1Enabled would hide ACL file edits: " +
			"replace aclEnable by authenticationEnabled and authorizationEnabled")
	}
	files, err := auth.OpenFiles(s.deps.FS, cfg.RocketmqHome, cfg.AclFilePath)
	if errors.Is(err, auth.ErrNoFiles) {
		s.deps.Log.Warn("migrateAuthFromV1Enabled has nothing to migrate", zap.Error(err))
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the ACL files for migrateAuthFromV1Enabled: %w", err)
	}
	for _, u := range files.Users() {
		if s.configured[u.Name] == nil {
			s.configured[u.Name] = u.Migrated()
		}
	}
	return nil
}

func (s *Service) configureSuperUser(c auth.Credentials) (err error) {
	if c.AccessKey != "" && s.configured[c.AccessKey] == nil {
		u := auth.User{Name: c.AccessKey, Super: true}
		s.configured[u.Name], err = u.Updated(body.UserInfo{Password: c.SecretKey})
		if err == nil && s.configured[u.Name].Secret == nil {
			err = errors.New("the password is blank or masked")
		}
	}
	return err
}

// Connect lets the service write to the log. It must be called before the first term.
func (s *Service) Connect(j *journal.Journal, definitions *definition.Writer, level func() format.Level) {
	s.level = level
	s.journal = j
	s.definitions = definitions
	j.Register("users", s)
}

// lookup returns a stored or configured user, or nil.
func (s *Service) lookup(name string) *auth.User {
	if e, known := s.deps.State.get(name); known {
		return e.user
	}
	return s.configured[name]
}

// Users returns the users of all sources, sorted by name.
func (s *Service) Users() []*auth.User {
	users := maps.Clone(s.configured)
	for name := range s.deps.State.all() {
		users[name] = s.current(name)
		if users[name] == nil {
			delete(users, name)
		}
	}
	for _, u := range s.Files.Users() {
		if users[u.Name] == nil {
			users[u.Name] = u
		}
	}
	return slices.SortedFunc(maps.Values(users), func(a, b *auth.User) int { return strings.Compare(a.Name, b.Name) })
}

// Sign signs the broker's own requests as the user of Server.
func (s *Service) Sign(h header.Appender, payload []byte) header.Appender {
	return s.Server().Sign(h, payload)
}

// IsInner reports whether a user is that of innerClientAuthenticationCredentials.
func (s *Service) IsInner(name string) bool { return name != "" && name == s.Inner().AccessKey }

// Reload reads the files of the keys and of the inner user now, and returns an error while one is not in use.
func (s *Service) Reload() error { return cmp.Or(s.reloadKeys(), s.inner.Reload(), s.checkResealed()) }

// Run applies changes of users and files to the open connections until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { s.WatchFiles(ctx, s.deps.State.signal) })
	background.Go(func() { s.resolveControllers(ctx) })
	background.Go(func() { s.followKeys(ctx) })
	background.Go(func() { s.inner.Run(ctx, s.deps.Clock) })
	users := s.Users()
	if s.Enabled() && s.keyPath() == "" && !s.deps.Config().AclEnable {
		s.deps.Log.Warn("the log and its backups hold the users' passwords in plain text; set authKeyPath")
	}
	if s.Enabled() && len(users) == 0 {
		s.deps.Log.Warn("access control is on but there are no users yet; set initAuthenticationUser")
	}
	s.Audit.WarnOfSamplePasswords(slices.DeleteFunc(users, func(u *auth.User) bool { return u.File() != "" })...)
	for reported := 0; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-s.deps.State.changed:
		}
		s.Watches.Recheck(s.Checker)
		n := s.Undecryptable()
		if n > reported {
			s.deps.Log.Error("users are refused because no key in authKeyPath decrypts their passwords",
				zap.Int("users", n))
		}
		reported = n
	}
}

// Undecryptable counts the users whose password was encrypted with a key that this broker lacks.
func (s *Service) Undecryptable() (n int) {
	for _, e := range s.deps.State.all() {
		if e.user != nil && e.user.Secret == nil {
			n++
		}
	}
	return n
}

// HasUsers reports whether the store holds passwords, or is about to.
func (s *Service) HasUsers() bool { return len(s.Users()) > 0 }

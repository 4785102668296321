package access

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/remoting/code"
)

// This file decides whether, and with which keys, a broker encrypts passwords.
//
// A broker starts without its key file, because the messages do not depend on it. It then refuses
// the users whose passwords it cannot read, and stores no password until the file is there.

// keyPath returns the file whose first key encrypts, or "".
func (s *Service) keyPath() string {
	c := s.deps.Config()
	return cmp.Or(c.AuthKeyPath, c.ProvidedKeyPath)
}

// keySetting names the source of keyPath. Messages leave the path out, because it may be a key given by mistake.
func (s *Service) keySetting() string {
	if s.deps.Config().AuthKeyPath != "" {
		return "authKeyPath"
	}
	return conf.KeyVariable
}

func (s *Service) lacksKey() bool { return s.keyPath() != "" && len(s.deps.State.keyring()) == 0 }

// loadKeys gives the state its keys, if their file exists.
func (s *Service) loadKeys() error {
	keys, err := s.readKeys(s.keyPath())
	if err != nil || len(keys) == 0 {
		return err
	}
	if provided := s.deps.Config().ProvidedKeyPath; provided != s.keyPath() {
		former, err := s.readKeys(provided)
		if err != nil {
			return err
		}
		keys = append(keys, former...)
	}
	defer s.newKeys.Send()
	return s.deps.State.setKeys(keys)
}

// readKeys returns no keys for a file that does not exist.
func (s *Service) readKeys(path string) (keyring, error) {
	if path == "" {
		return nil, nil
	}
	text, err := s.deps.FS.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err // See keySetting.
	}
	if err != nil {
		return nil, err
	}
	return parseKeyring(text)
}

// reloadKeys loads the key file again if it has changed.
func (s *Service) reloadKeys() error {
	isNews, err := s.keyFile.Reload()
	if isNews && err != nil {
		s.deps.Log.Error("the key file for passwords has changed, but cannot be used; "+
			"see \"A lost key\" in docs/deploy/security.md", zap.String("namedBy", s.keySetting()), zap.Error(err))
	} else if isNews {
		s.deps.Log.Info("the key file for passwords is loaded")
	}
	return err
}

// followKeys loads a key file that appears or changes, until ctx ends.
func (s *Service) followKeys(ctx context.Context) {
	if s.lacksKey() {
		s.deps.Log.Error("the key file for passwords cannot be loaded, so users may be refused and no password "+
			"can be set; restore it, or see \"A lost key\" in docs/deploy/security.md",
			zap.String("namedBy", s.keySetting()), zap.Error(fs.ErrNotExist))
	}
	for s.keyPath() != "" && clock.Sleep(ctx, s.deps.Clock, retryInterval) {
		_ = s.reloadKeys() // It logs a failure.
	}
}

// checkResealed fails while a password is encrypted with another key than the first.
func (s *Service) checkResealed() error {
	for name, e := range s.deps.State.all() {
		if e.sealed != nil && len(s.planReseal(name)) > 0 {
			return errors.New("the master has not yet encrypted all passwords with the first key")
		}
	}
	return nil
}

// postponesEncryption reports whether passwords stay in clear until an upgrade is finished. A group gets its
// key with that upgrade, so the replicas that are not upgraded, or that go back, could not read them.
func (s *Service) postponesEncryption() bool {
	return s.keyPath() != "" && s.level() < format.Level8 && s.deps.State.isInClear()
}

// sealed returns changes as the log may hold them.
func (s *Service) sealed(changes []change) ([]change, error) {
	hasPassword := slices.ContainsFunc(changes, func(c change) bool { return c.Password != "" })
	if !hasPassword || s.postponesEncryption() {
		return changes, nil
	}
	if s.lacksKey() {
		return nil, code.New(code.SystemError,
			"no password can be stored while the file of %s is missing", s.keySetting())
	}
	changes = slices.Clone(changes)
	for i := range changes {
		s.deps.State.keyring().seal(&changes[i])
	}
	return changes, nil
}

package access

import (
	"crypto/subtle"
	"strings"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// This file decides what becomes of a user's old password. A stored change that sets the password also sets the
// old one, so the two always travel together, and a replica needs no key to apply a change rightly.

// passwordSeparator joins the two passwords on their way to another broker group. No UTF-8 text has it.
const passwordSeparator = "\xff"

// withOldPassword returns the stored form of an update of the user u. mayCompare says whether the
// caller may learn that it has guessed a password.
func withOldPassword(c change, u *auth.User, mayCompare bool) (change, error) {
	present := u.Secret.Reveal()
	isPresent := subtle.ConstantTimeCompare([]byte(c.Password), []byte(present)) == 1
	switch c.oldAction {
	case "":
		if isPresent { // A tool may send back what it has read.
			c.OldPassword = u.Old.Reveal()
		}
	case adminext.EndOldPassword:
		if c.Password == "" {
			c.Password = present
		}
	case adminext.KeepOldPassword:
		isKnown := mayCompare && u.HasPassword(c.Password)
		switch {
		case c.Password == "":
			return c, code.New(code.InvalidParameter, "a password can be kept only beside a new one")
		case u.Old != nil && !isKnown:
			return c, code.New(code.NoPermission, "%s has two passwords already; end the old one first", u.Name)
		case isPresent:
			c.OldPassword = u.Old.Reveal()
		default:
			c.OldPassword = present
		}
	default:
		return c, code.New(code.InvalidParameter, "%.40q is no action for an old password", c.oldAction)
	}
	return c, nil
}

// keepsOldPasswords reports whether the log may hold them. The latest release would ignore them.
func (s *Service) keepsOldPasswords() bool { return s.level() >= format.Level8 }

// DescribeOldPassword says what this replica knows of a user's old password. An unknown user has none.
func (s *Service) DescribeOldPassword(name string) adminext.OldPassword {
	old := adminext.OldPassword{Possible: s.keepsOldPasswords(), UptimeMs: s.Uptime().Milliseconds()}
	if u := s.current(name); u != nil && u.Old != nil {
		idle, wasUsed := s.SinceOldUse(u)
		old.Valid = true
		old.Used = wasUsed
		old.IdleMs = idle.Milliseconds()
	}
	return old
}

// NoteOldUses records that a proxy has just seen the old passwords of some users.
func (s *Service) NoteOldUses(names []string) {
	for _, name := range names {
		if u := s.current(name); u != nil && u.Old != nil {
			s.NoteOldUse(u)
		}
	}
}

// Password returns the passwords of a stored user as definition.News holds them, or "".
func (s *Service) Password(name string) string {
	e, _ := s.deps.State.get(name)
	switch {
	case e.user == nil:
		return ""
	case e.user.Secret == nil || e.user.Old == nil:
		return e.user.Secret.Reveal()
	}
	return e.user.Secret.Reveal() + passwordSeparator + e.user.Old.Reveal()
}

// setPasswords takes a result of Password.
func (c *change) setPasswords(text string) {
	c.Password, c.OldPassword, _ = strings.Cut(text, passwordSeparator)
}

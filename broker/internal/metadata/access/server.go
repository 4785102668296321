package access

import (
	"github.com/castor-mq/castor/internal/auth"
)

// Server returns the user as which this broker signs, and by which it shows that it belongs to its cluster, or
// none. Java's replicas follow their master without inner credentials, so a broker that has none uses the initial
// user or an account of the ACL files. If its files name none, any super user of its log will do.
func (s *Service) Server() auth.Credentials {
	if s.Inner().AccessKey != "" || !s.Enabled() {
		return s.Inner()
	}
	if u := s.lookup(s.initial.AccessKey); isUsableSuper(u) {
		return u.Credentials()
	}
	if s.lacksKeyOfInitial() {
		return s.initial
	}
	if u := s.Files.Server(); u != nil {
		return u.Credentials()
	}
	return s.deps.State.firstSuperUser()
}

func isUsableSuper(u *auth.User) bool { return u != nil && u.Super && !u.Disabled && u.Secret != nil }

// lacksKeyOfInitial reports whether the stored password of the initial user cannot be decrypted. That of
// the file then stands in for it between servers, so that a lost key does not stop replication.
func (s *Service) lacksKeyOfInitial() bool {
	u := s.lookup(s.initial.AccessKey)
	return u != nil && u.Super && !u.Disabled && u.Secret == nil
}

// ServerPasswords returns the passwords with which a user shows that a broker belongs to the cluster. A super
// user can read the password of the inner one, so it gains nothing by this.
func (s *Service) ServerPasswords(name string) (passwords []string) {
	if s.IsInner(name) {
		passwords = append(passwords, s.Inner().SecretKey)
	}
	if name == s.initial.AccessKey && s.lacksKeyOfInitial() {
		passwords = append(passwords, s.initial.SecretKey)
	}
	u, _ := s.User(name) // This lookup does not fail.
	signsForFiles := u != nil && u == s.Files.Server()
	if isUsableSuper(u) || signsForFiles {
		passwords = append(passwords, u.Credentials().SecretKey)
	}
	if isUsableSuper(u) && u.Old != nil {
		passwords = append(passwords, u.Old.Reveal())
	}
	return passwords
}

// HasAdministrator reports whether anybody could sign the commands for a closed name server or controller.
func (s *Service) HasAdministrator() bool {
	hasOnlyFiles := s.Files != nil && s.Signer() == ""
	return !hasOnlyFiles || s.Files.Admin() != nil
}

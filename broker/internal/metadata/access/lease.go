package access

import "github.com/castor-mq/castor/internal/auth"

// CanBeRevokedElsewhere reports whether a caller's rights come from the log alone. The users that this
// broker's own files name stay trusted while it is cut off, so that an operator can still mend the group.
func (s *Service) CanBeRevokedElsewhere(caller *auth.Caller) bool {
	u := caller.User
	if u == nil || u.File() != "" || caller.Whitelisted {
		return false
	}
	return u.Name != s.Inner().AccessKey && u.Name != s.initial.AccessKey
}

// EndLease closes the connections whose held polls or memberships rest on rights that may have been revoked.
func (s *Service) EndLease() {
	if !s.Enabled() || s.LogsOnly() {
		return
	}
	s.deps.Log.Warn("this replica is out of touch with its master, and may lack a revocation; " +
		"until that ends, it trusts only the users that its own files name")
	s.Watches.EndThoseOf(s.CanBeRevokedElsewhere)
}

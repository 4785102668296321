package access

import "cmp"

// Signer returns the configured user as which the broker signs its own requests, or "".
func (s *Service) Signer() string { return cmp.Or(s.Inner().AccessKey, s.initial.AccessKey) }

package proxy

// ShrinkFixedLimits replaces the limits that no key sets, and that are too large to reach in a test.
func (s *Server) ShrinkFixedLimits() { s.messaging.Leases.Limit, s.messaging.Sessions.Limit = 20, 20 }

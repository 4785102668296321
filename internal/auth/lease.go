package auth

import "time"

// A copy of the users may lack a revocation from the moment at which its source was last heard. These
// limits end a revoked right within 30 s, even at a proxy that has copied the users from a replica.
const (
	// Lease is how long a replica or a proxy trusts a copy of the users that nothing confirms.
	Lease = 25 * time.Second
	// PassOnLimit is how long a replica still lists such a copy, which begins a proxy's Lease anew.
	PassOnLimit = 2 * time.Second
)

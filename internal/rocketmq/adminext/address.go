package adminext

// AddressClaim is what a replica tells the controllers about the IP of a groupAddress that moves
// between the hosts. controller/follow.go decides by it.
type AddressClaim string

// The claims. A controller takes any other value for AddressUnknown.
const (
	AddressUnknown AddressClaim = ""        // The replica cannot tell, or the master is not to follow the address.
	AddressAbsent  AddressClaim = "absent"  // Its host does not have the address.
	AddressHeld    AddressClaim = "held"    // Its host has the address, but the replica should not take over now.
	AddressClaimed AddressClaim = "claimed" // Its host has the address, and the replica can take over.
)

// HasAddress reports whether the replica's host has the address.
func (c AddressClaim) HasAddress() bool { return c == AddressHeld || c == AddressClaimed }

// AddressClaimant is a replica that makes claims.
type AddressClaimant interface {
	// AddressClaim must not block.
	AddressClaim() AddressClaim
}

// Ext fields between replicas and controllers.
const (
	// AddressClaimField carries an AddressClaim in a heartbeat.
	AddressClaimField = "addressClaim"
	// ChosenEpochField is the epoch of a master that an operator has chosen while the replica had
	// the address. The leader puts it into its answers to heartbeats, and the replica repeats it in
	// its heartbeats until it loses the address. The choice thereby outlasts the controllers'
	// restarts.
	ChosenEpochField = "chosenEpoch"
	// ByReplicaField marks a designated election that a replica asks for, and no operator.
	ByReplicaField = "byReplica"
)

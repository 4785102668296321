// Package floatingip has what replicas and controllers tell each other about a groupAddress that
// moves between the hosts. controller/follow.go decides by it. Servers of earlier releases ignore
// the fields.
package floatingip

// Claim is what a replica says about the IP of its groupAddress.
type Claim string

// The claims. A controller takes any other value for Unknown.
const (
	Unknown Claim = ""        // The replica cannot tell, or the master is not to follow the address.
	Absent  Claim = "absent"  // Its host does not have the address.
	Held    Claim = "held"    // Its host has the address, but the replica should not take over now.
	Claimed Claim = "claimed" // Its host has the address, and the replica can take over.
)

// HasAddress reports whether the replica's host has the address.
func (c Claim) HasAddress() bool { return c == Held || c == Claimed }

// Claimant is a replica that makes claims.
type Claimant interface {
	// AddressClaim must not block.
	AddressClaim() Claim
}

// Ext fields.
const (
	// FieldClaim carries a Claim in a heartbeat.
	FieldClaim = "addressClaim"
	// FieldChosenEpoch is the epoch of a master that an operator has chosen while the replica had
	// the address. The leader puts it into its answers to heartbeats, and the replica repeats it in
	// its heartbeats until it loses the address. The choice thereby outlasts the controllers'
	// restarts.
	FieldChosenEpoch = "chosenEpoch"
	// FieldByReplica marks a designated election that a replica asks for, and no operator.
	FieldByReplica = "byReplica"
)

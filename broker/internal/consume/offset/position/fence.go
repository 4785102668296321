package position

import (
	"hash/crc32"
	"slices"
)

// maxFenced bounds a stored fence. A reset of a larger group fences every client.
const maxFenced = 256

// Fence names the clients that may hold offsets from before a reset. The zero value fences every client. It is
// also what the notes of earlier releases have.
type Fence struct {
	// Only is set if Members is complete.
	Only bool `json:"fencesOnly,omitempty"`
	// Members holds the checksums of their client ids, which may be long. A collision fences one client too many.
	Members []uint32 `json:"fenced,omitempty"`
}

// NoMember is the fence of a reset that has found no member.
var NoMember = Fence{Only: true}

func checksumOf(clientID string) uint32 { return crc32.ChecksumIEEE([]byte(clientID)) }

// NewFence returns the fence of a reset that has found these members.
func NewFence(clientIDs []string) Fence {
	if len(clientIDs) > maxFenced {
		return Fence{}
	}
	f := NoMember
	for _, id := range clientIDs {
		f.Members = append(f.Members, checksumOf(id))
	}
	slices.Sort(f.Members)
	return f
}

// With returns the fence that also holds the clients of another.
func (f Fence) With(other Fence) Fence {
	members := slices.Compact(slices.Sorted(slices.Values(slices.Concat(f.Members, other.Members))))
	if !f.Only || !other.Only || len(members) > maxFenced {
		return Fence{}
	}
	return Fence{Only: true, Members: members}
}

// Sender is what the master knows of the client behind a commit or a pull.
type Sender struct {
	// Conn is a comparable value that stands for the client's connection.
	Conn any
	// ClientID is empty unless the connection has sent a heartbeat for the group.
	ClientID string
	// MayBeMember is set for a connection without a heartbeat that may still be a running member's.
	MayBeMember bool
}

// holds reports whether a sender may hold offsets from before the reset.
func (f Fence) holds(from Sender) bool {
	if from.ClientID != "" {
		return !f.Only || slices.Contains(f.Members, checksumOf(from.ClientID))
	}
	hasFoundNoMember := f.Only && len(f.Members) == 0
	return from.MayBeMember && !hasFoundNoMember
}

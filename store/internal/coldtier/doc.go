// Package coldtier is one replica's part of cold storage. It follows the catalog, reads messages
// that have left the local log, restores their queue units and keys, and says which segments may
// go. Package cold has the objects and the master's uploads. The segments that only other replicas
// have are handled alike; see lacking.go.
//
// Once a local segment is deleted, its object may be the only copy, and the catalog the only way to
// it. Release therefore reads the whole object first, then saves the store with the catalog, and
// then writes the ends of the queues. Only after that may retention delete the segment (S5). If a
// full disk has no room for the ends, Release removes their outdated file instead.
//
// The progress file must never claim units that the queues lack. So it is raised before units are
// dropped, and lowered only after restored units are synced. Downloads hold no lock. Their result
// is applied under Tier.mu, and is dropped if the store has started over meanwhile.
//
// Format: docs/internals/format/cold.md.
package coldtier

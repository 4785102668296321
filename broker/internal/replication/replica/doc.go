// Package replica copies the master's CommitLog to the other brokers of a group, byte for byte, and
// computes the confirm offset. Only a record below that offset is acknowledged or delivered.
//
// The master can fail at any moment, and a former master can go on running without knowing of its
// successor. No confirmed record may be lost by that. The controllers (package controller) store the
// master, its epoch and the SyncStateSet, and choose the next master by the rule of package election.
// This package keeps the invariants on which that rule relies.
//
// # Invariants
//
// A record is confirmed when k members of the SyncStateSet have it. By default k is the whole set.
// Under SYNC_FLUSH, a majority of the set, or k if that is less, must also have synced it. So the loss of
// k-1 hosts loses nothing, and neither does a power loss of all, and one slow disk delays nothing. The
// group's election.Rule holds that, k, the minimum size of the set, and the number of zones. Without
// Rule.DiskMajority, as with fixed roles, each of the k members waits for its own disk.
//
//	I1  A confirmed record satisfies the rule in the committed set, and in a proposed one. Below
//	    the rule's minimum, nothing is confirmed.
//	I5  A replica that has accepted an epoch takes nothing from the master of an earlier one.
//	I6  The set changes, and the rule becomes weaker, only after the controllers have committed that.
//	I7  A replica that enters the set has every record that was confirmed without it.
//	I9  Two logs with the same epoch at an offset have the same bytes below that offset.
//	I10 The epoch of a byte is on disk before the byte is in the log.
//	I11 A replica acknowledges only what is in its log, and under SYNC_FLUSH only what it has synced.
//	    If the sync is not quick, it first reports the write, which counts for the k logs alone.
//	I12 With a Rule, a master confirms nothing before a record of its own epoch.
//
// I5 fences a former master without leases or clocks. Every frame carries the epoch of its sender.
// Once n-k+1 of the n members have accepted a later epoch, it cannot get k acknowledgements. When it
// learns of that epoch, it fails the waiting sends and follows the new master (role.go).
//
// # Changing the SyncStateSet
//
// The master proposes a set or a rule by a compare-and-set on both epochs (syncset.go). The answer can
// be lost, so the master cannot tell which set the next election will use. Until it knows, a record
// must satisfy both, as with Kafka's maximal ISR. It sends a proposal only when the newcomers have
// acknowledged everything confirmed, and the proposed set satisfies its rule for all that (rule.go).
//
// A member leaves when it has lost its connection, has stopped acknowledging, lags, or announces its
// shutdown (Leader.left), or when it is much slower than the others (slow.go). A slow disk is named,
// and a master hands over for it (slowdisk.go). Time in which the master itself stood still counts against
// no member. A replica joins in two steps: once it has begun to append and is near the log's end,
// new records wait for it too, and once it has all earlier ones it is proposed.
//
// # Joining a master
//
// A replica sends its last epoch and the end of its log. The master answers with its newest epoch that
// is not newer, and with that epoch's end. The replica truncates its log, syncs that, and asks again
// until they agree (Kafka's KIP-101 and KIP-279). A checksum of the last bytes verifies I9.
//
// Only unconfirmed records are truncated, and they are saved to a file (truncated.go). A log that
// cannot be continued is replaced: the replica installs the master's state at a confirmed offset
// (snapshot.go), and copies the whole log. It is not electable until its log reaches that offset.
// That replacement removes confirmed records, so the master must first prove that it has them
// (guard.go). Otherwise the replica keeps its log and waits, unless an election has accepted the loss.
//
// # Goroutines
//
// The goroutine that appends to the master's log also sends the new bytes (Node.push). The one that
// reads a frame appends and acknowledges it (link.take). The one that reads the acknowledgement
// moves the confirm offset and answers the producer (source.take). Each connection has a goroutine
// only for what would block. Node.Run owns all goroutines. The lock of a source precedes Node.mu.
//
// The decisions are pure, in leader.go, rule.go, slow.go, epochs.go and align.go; read leader.go first.
// fixed.go and quorum.go serve a master and slaves without controllers. The files java_*.go speak
// Apache RocketMQ's protocols. The keys and the epoch file are those of its ReplicasManager,
// AutoSwitchHAService and EpochFileCache.
package replica

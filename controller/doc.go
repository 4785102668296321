// Package controller is the raft quorum that decides which replica of each broker group is master,
// and records which replicas are in sync. When a master fails, it must find a successor that holds
// every acknowledged message, from heartbeats that may be late and disks that may have lost data.
//
// # Who may become master
//
// The members of a group are its SyncStateSet and its eligible replicas. A replica is eligible if
// it left the set when the rest was too small to confirm records, so that none was confirmed
// without it. Of n members that confirm with k copies, at most n - k lack a confirmed record.
//
// From format level 3 on, an election is two raft entries (seal.go). Elect seals the epoch: it
// raises it and names no master. The replicas then stop following and report their logs. A
// promotion names as master a live replica that has reported for this epoch from its present
// process. It is neither a learner nor partial, suspended, about to stop, or barred because its
// access control is weaker than the group's. And it is complete by the rule of package election.
// That is a member whose log is proven to hold every confirmed record.
// Where restarts leave no such proof, it is the replica with the highest log, once enough have been
// heard; if power losses may have taken records from them all, the election is logged as unclean.
// tally.compareCandidates chooses among the complete replicas, and only prefers one that an
// operator names. If there is none, the group stays without a master. Three kinds of consent to a
// loss override the rule (tally.verdict): electMaster --acceptLoss, enableElectUncleanMaster, and a
// group that confirms with one copy.
//
// Groups with Java brokers are below level 3. For them one Elect chooses the best
// live member by its heartbeats, and the minimum size of the set is the one that the master has
// registered. The new master keeps the set only if it is not a Java broker (heartbeatrule.go).
//
// # When a master is replaced
//
// A broker is dead when its connection has closed and its port refuses new ones or belongs to a
// port keeper, or when no controller has heard it for controllerHeartBeatTimeoutMills
// (liveness.go). A master also loses its role when it restarts, and by a planned switch.
//
// A live master may report itself as sick; package ha lists the causes. After reliefAfter the role
// moves to a healthy member, if enough replicas are healthy to confirm records without the master
// and have not just returned. Repeated switches back off up to longestRecess, and a replica that
// was sick from its election on is not tried again for up to failuresLifetime (oversee.go).
//
// # The quorum
//
// Raft uses the remoting port, because controllers on one host usually have adjacent ports
// (transport.go). controllerDLegerPeers founds the quorum. From then on the members are part of the
// state, and the file only gives their addresses.
//
// Brokers send heartbeats to every controller, and followers report theirs to the leader twice a
// second and on every change (report.go). A leader that hears fewer brokers than another member
// transfers its leadership, because a master must reach the leader to change its SyncStateSet.
//
// Before a leader replaces a sick master it tries a write of its own, because both may share a disk
// that hangs. If that takes over 0.1 s it transfers its leadership, unless it has led, or last
// tried that, for under two seconds: all disks may be slow. A member whose loop has stood still for
// a second answers as one that knows no leader (health.go).
//
// # Invariants
//
//  1. A group has at most one master per epoch. A new epoch is above all that the replicas report.
//  2. The SyncStateSet holds only registered replicas, and the master if there is one. Each change
//     of the set raises its epoch.
//  3. A master changes the set by a compare-and-set on both epochs, and brokers act only on what
//     the quorum has committed.
//  4. A broker name belongs to one cluster, and a broker id to one replica at a time.
//  5. [State] is deterministic: a command carries all that the leader knew, and reads no clock. A
//     controller that does not know a kind of entry stops instead of diverging.
//
// # Design
//
// The leader decides, and the state machine checks. A promotion takes effect only if the epochs and
// the processes that reported are unchanged, so the rule of level 3 is no part of the log's format.
//
// Elections are level-triggered. The leader compares the state with the heartbeats after every
// change and every tickPeriod, so a lost or refused proposal is simply made again. The elections
// of one scan share a raft message and a sync.
//
// # Files and goroutines
//
// fsm.go is the replicated state; start there, and go on with seal.go, ballot.go and api.go.
// node.go drives raft on one goroutine, which alone writes the state. begin.go founds or joins a
// quorum, members.go changes it, and rejoin.go readmits a controller that has lost its log.
// level.go keeps the format levels, rebalance.go and follow.go plan switches, and revival.go
// recovers from the loss of a site. docs/internals/format/controller.md has the formats.
//
// Server.Run owns all goroutines. node.mu is taken before Server.mu, and neither is held over I/O.
//
// Java: org.apache.rocketmq.controller.
package controller

// Package election decides who may become master of a broker group, from format level 3 on. It is
// pure: the controllers apply it, and the brokers supply its reports.
//
// The new master must hold every confirmed record. Heartbeats cannot show that. They are out of date,
// the former master may still be confirming records, and a replica that has restarted may have lost
// records that it acknowledged, without knowing it. The replicas are therefore stopped first, and
// then asked.
//
// # The rule
//
// The members of a group are its SyncStateSet and the eligible replicas, which have left the set while
// nothing could be confirmed. At most Laggards of them lack a confirmed record: none if a record needs
// the whole set, and n - k if it needs k copies. Under Rule.DiskMajority, at most Unsynced of them lack
// it on their disks. Package replica keeps those invariants.
//
//  1. The controllers seal the epoch: they raise it and name no master. A replica that learns of this
//     stops following, durably forgets its saved role, syncs its log, and sends a Report for that epoch.
//  2. A member is continuous if it has run ever since it last caught up with a master. It is complete
//     if its log is not behind those of Laggards + 1 continuous and electable members, itself
//     included. At least one of those members holds every confirmed record, and the former master
//     cannot confirm a new record without one of them. It also suffices not to be behind the former
//     master, if that is continuous and electable.
//  3. If no member is complete by that, the election needs restarted members. It waits for the
//     reports of all members, or after Grace of enough members that are not torn: a majority, and
//     at least Laggards + 1. Of two members, one counts as a majority. A member that has lost power
//     is a witness only of what it had synced, so it counts only among Unsynced + 1. The log with the
//     highest epoch wins, and among those the longest. A replica outside the members can win here, if
//     its log is of this group.
//  4. The controllers choose among the complete replicas (tally.compareCandidates in package
//     controller). That choice has no bearing on safety.
//  5. The new master confirms nothing before a record of its own epoch has the required copies.
//     A log that ends later than another therefore holds every confirmed record that the other holds.
//
// Controllers that have no record of a group use Found, which takes the members from the replicas.
//
// # Replicas with damaged stores
//
// A store is torn, until it has caught up, after a power loss under ASYNC_FLUSH, after the loss of its
// checkpoint, its epochs or its last segment, and after the installation of a snapshot. If intact
// members cover the confirmed records, a torn log counts only as far as it was synced.
//
// A replica is partial for the reasons at Report.Partial, and suspended if its start waits for a
// record or a snapshot from a peer. Neither is elected. If it is a member that is not torn, and its
// log is ahead of all electable logs, it may hold the last copy of a confirmed record. The rule
// must then be met without its report.
//
// An election is unclean if intact members do not cover the confirmed records (Verdict.Lossy), or if it
// passes over such a longer log by a narrow margin (Verdict.Doubtful). The controllers log it as an
// error. Unless an operator has accepted the loss, they also raise an alert.
//
// # The model
//
// model.pml is the rule's model for Spin. Any complete replica may win there, and any report may go
// unheard, which covers partial and suspended replicas. The rule has one limit. If a record has two
// copies, one holder restarts on an old copy of its disk, and the controllers cannot reach the
// other holder, then the record can be lost.
package election

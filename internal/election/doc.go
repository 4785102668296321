// Package election is the rule by which a group at format level 3 gets a master. It is pure: the
// controllers apply it, and the brokers supply its reports. model.pml is its model for Spin.
//
// # The rule
//
// The members of a group are its SyncStateSet and the replicas that left the set while nothing could
// be confirmed. At most Laggards of them lack a confirmed record: none if a record needs the whole
// set, and n - k if it needs k copies.
//
//  1. The controllers seal the epoch: they raise it and name no master. A replica that learns of
//     this stops following, and then sends a Report for that epoch.
//  2. A member is complete if its log is not behind those of Laggards + 1 members that have run
//     ever since they last caught up. One of those holds every confirmed record, and the old master
//     cannot confirm another record without one of them.
//  3. A restarted member may hold less than it acknowledged. If the election needs such members, it
//     hears all members, or after Grace a majority whose stores are not torn, and the highest log wins.
//  4. The new master confirms nothing before a record of its own epoch has the required copies.
//     A log that ends later than another therefore holds every confirmed record that the other holds.
//
// A partial or suspended replica is never chosen, and its report is ignored if its log is ahead of
// all others. The model covers that, because any complete replica may win there, and any report may
// go unheard.
//
// Controllers that have no record of a group use Found, which takes the members from the replicas.
package election

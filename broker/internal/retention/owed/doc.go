// Package owed keeps a lack of space from deleting the messages that a consumer group is owed. Package
// expiry has the overview of when a message may be deleted.
//
// Only the master decides. A replica that is short of space reports how far it would delete
// (pins.Room.Short), and deletes only below the offset that the master grants (pins.Board.Spare). A follower
// gets that in the answer to its report, so it needs no room to learn of it.
//
//  1. The master grants the log below the oldest message that is owed.
//  2. If that is too little, it copies the owed messages of the oldest segment to the end of the log
//     (package waiting), and grants that segment too. It does so again for a copy, until its message expires.
//  3. When the backlogs take two thirds of the capacity, and more than two segments, it refuses sends to the
//     topics with the large ones.
//  4. From three quarters on it makes no copies, so the disk fills and the store refuses all sends.
//
// Only a bounded number of LMQs and lite topics get copies. The others hold the log from their oldest owed message
// on, and that part of the log counts as one backlog.
//
// Invariant: each unexpired message that was owed when an offset was granted has a confirmed record at or
// after that offset, which the master has synced.
//
// Age is none of this package's business: a grant keeps no segment that has expired.
//
//	list.go     the backlogs
//	plan.go     the decisions (pure)
//	service.go  the master's loop, and the admission of sends
package owed

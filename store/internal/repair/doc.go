// Package repair finds damage in the confirmed commit log, remembers it, and replaces the damaged
// records with those of another replica. It also rebuilds damaged queue units from the log.
//
// # Finding damage
//
// Each record is verified when it is delivered, replicated or replayed. Damage in a record that
// nobody reads would show only after the other copies are gone, so Scrub also reads the whole log
// once a day. All of these call Unreadable. The checkpoint keeps the highest damaged offset over a
// restart (Repairer.Mark).
//
// A reader does not wait for the repair: Supply gets it the record from any running replica, which
// needs no master. If none has it, the read fails until GivesUp lets the reader skip the message.
// The broker decides when that is (SetGiveUp), and reports the loss.
//
// # Repairing the log
//
// A repair overwrites confirmed bytes, and the other replica may be the one that is wrong. So the
// records are fetched first, then a copy of the segment is synced, renamed into place and synced in
// its folder, and only then is the log changed. The damage is forgotten after the segment has been
// read again. A crash at any step leaves the old bytes somewhere, and the repair can be repeated.
//
// A repair waits while the disk has no room for that copy. Only a suspended log is repaired without
// one, because retention frees nothing before its replay is complete.
//
// Fetching holds no lock. The overwrite takes the log's Role lock and checks that the log was not
// replaced meanwhile, so the bytes of one history never enter another.
package repair

// Package handover passes the sends of live topics from some broker groups to others. It opens
// (place.go), holds (hold.go) and drains (drain.go) queues, and moves whole topics (move.go).
//
// Each run plans from what the brokers and name servers store, and every step can be repeated.
//
// # Holding sends
//
// Producers choose the queue of a sharding key from the list of writable queues. Adding or retiring
// a broker group changes that list, so a key's new messages could be consumed before its old ones.
// WhileHeld in hold.go therefore changes the routes only under a hold. The name servers show no
// writable queue of a held topic, so a producer sees the old list, none, or the new list.
//
// Invariants, unless the operator gives -no-hold:
//   - A hold begins only after the consumers have passed the ends that the queues had just before.
//   - The routes change only after every name server shows the hold, the producers have had
//     -route-wait to learn of it, and the consumers have caught up.
//   - After a failure that may have changed the routes in part, the hold stays until the command is
//     run again, or with -release.
//
// # Moving a topic
//
// A move only changes the permissions of a topic's queues, so it works with Apache's servers too.
// The name servers keep its adminclient.Move. Invariants:
//   - A queue takes sends only after every known consumer group has an offset there, and the
//     running clients have arrived.
//   - An unordered topic always has a writable queue.
//   - Before the stage MoveSwitching no new queue has taken a send, so going back needs no wait.
//   - A queue that may have taken a send stays readable.
//
// # When a broker group has failed
//
// The first survey finds the groups that take no sends (move_failure.go), and the move writes nothing
// to them. Their topics get the target's queues without a wait for clients or a hold (move_rescue.go).
// An ordered topic needs the operator's consent for that. Package closing finishes the move.
// Consumer groups that only the failed side knows get their offsets after its return (move_gap.go).
package handover

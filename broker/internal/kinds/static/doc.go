// Package static serves static topics, whose logical queues can move between broker groups.
//
// A logical queue is a list of items, each in a physical queue of some group. The group of the last
// item owns the queue. A request for the last item is translated in place, and served like any
// other. Every other request becomes a Task on a goroutine of its own, which asks the groups
// concerned with the broker's own credentials.
//
// Every group keeps its own mapping, a tool changes them one by one, and producers have old routes.
// The invariant is that only one group stores a queue's sends at any time, whichever route a
// producer has.
//
// # A move
//
//  1. The new group gets an undecided item, whose logicOffset is -1. It passes sends to the old
//     group. Consumers read the old item.
//  2. The old group gets that item, and answers such a send with NOT_LEADER_FOR_QUEUE. From then
//     on the new group stores sends, and the old one passes its own on. Consumers read the old
//     item, and wait at its end.
//  3. The new group gets the logicOffset, and consumers go on there.
//
// A request that was passed on carries HopField, and is never passed to a newer owner again. The
// first broker looks for the owner, in its mapping and in the route by turns, for taskTimeout. A
// send that is passed on names its user.
//
// If two tools run at once, the old group decides. It accepts one successor of an item, and never a
// list that lacks its newest item. A new group therefore reads the old one's mapping after the
// refusal of step 2, and passes sends to the group that is named there instead.
//
// Before the old group appends its new mapping, it raises a fence: it holds back further sends to
// the queue, and waits for those that are being appended. No message of that physical queue follows
// the mapping in the log, so every replica that has applied the mapping knows the end. The held
// sends are passed on only once the mapping is confirmed. If the master fails before, its successor
// still owns the queue, and nothing has reached the new group.
//
// In each term, the owner of a moved queue asks the groups of its older items for their keys of
// deduplication, and keeps them in memory. Sends to that queue wait for the answers. It also asks the
// previous owner about each send that Castor has repeated (repeated.go).
//
// # Consumers
//
// Offsets are physical, and lie on the group of their item. A commit also sets older items to their
// end and newer ones to their start, so the physical lags add up to the logical one. An offset at
// the start of an item only says that the consumer group reads the queue; the older items then give
// the position. A new owner writes such an offset for every consumer group of the older items, and
// again before it drops one. That keeps a consumer from starting at the end.
//
// Locks have logical ids. For lockTime after a move, the owner grants a new lock only if the older
// groups grant it too. The old group also takes its locks at the new one, so that their holders can
// renew them after it has stopped.
//
// # Files
//
//	mapping.go, items.go   pure decisions: valid updates, and the translation of offsets
//	update.go              changes of a mapping, the fence, and the dropping of empty items
//	send.go, pull.go, offsets.go, locks.go   the requests of clients
//	peers.go               requests to other groups
//	inherit.go, window.go  what a new owner learns about consumer groups, and about recent sends
//	carry.go               messages that become due after their queue has moved
//
// docs/internals/static-topics.md has what spans packages: outboxes, POP, the proxy and the tools.
package static

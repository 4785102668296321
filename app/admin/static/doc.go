// Package static plans and makes the changes of static topics, whose logical queues keep their
// offsets when they move between broker groups. docs/internals/static-topics.md describes what the
// brokers do with a mapping.
//
// A move takes several requests to several masters, and the tool or a master can fail between any
// two. The tool keeps no state. It merges the mappings that the broker groups store, and first
// finishes the change that they show to be unfinished.
//
// Invariants:
//   - Wherever the tool stops, one broker group stores a queue's messages. The type handover
//     explains the order of the writes.
//   - A new item gets its logical offset only after the previous leader has stopped storing, and no
//     final mapping ends in an item without one.
//   - A new item takes a physical queue that was never in use, because consumers' offsets in an old
//     one would hide its messages.
//
// layout.go merges the mappings, plan.go decides on the new ones without I/O, and apply.go stores
// them.
package static

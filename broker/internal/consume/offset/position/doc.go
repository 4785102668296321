// Package position decides where a consumer group is in one queue.
//
// Machine is a pure step machine. Its inputs are pulls (pull.go), commits (commit.go), resets and their undoing
// (reset.go), and a deleted topic, a loss of messages and a new master (doubt.go). It reads no clock and holds no
// lock. Package offset loads its state, and carries out its effects.
//
// The offset that a client names is only a claim. Three rules say when the broker does not follow it:
//
//   - A position is what the broker has served. An offset that passes any other message leaves a report.
//   - A reset fences the members that it has found, because they may still hold offsets from before it. The
//     offsets of tools and of later members count, as on Apache RocketMQ.
//   - An offset of a deleted topic or of a lost log does not apply to the messages that have taken their place.
//
// Read machine.go first. The models of the official clients are in clients_test.go.
package position

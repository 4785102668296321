// Package bench implements castor bench, a load generator that validates every reply. It uses
// only the remoting protocol, so Castor and Apache RocketMQ can be compared under the same load.
// The loads are listed in main.go.
//
// # Overhead
//
// A send frame is encoded once, then copied and patched for each message. Replies are matched
// against a pattern. In a closed loop, one goroutine per connection both reads and writes, because
// a handoff would cost more than the write. An open loop has a separate writer.
//
// # Checks
//
//   - A reply answers a request in flight, once, and names the requested queue.
//   - A queue offset exceeds all offsets of its queue that the connection had seen before the send.
//   - The acknowledged offsets of a queue are distinct and, unless a send failed, contiguous.
//   - The reply to a batch has an id for each message, and its offset is that of the first.
//   - A pulled record has a valid checksum, the next queue offset and an increasing log offset.
//   - A lite topic delivers its offsets in order, each once.
//
// No other producer may use the topic during a load.
//
// # Latency
//
// Latency runs from a message's scheduled send time (in a closed loop, its actual send time) to
// the read that returns its reply. Producers and consumers share one monotonic clock.
package bench

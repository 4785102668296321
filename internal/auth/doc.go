// Package auth signs requests, and decides whether a broker or proxy may serve them.
//
// A Checker authenticates a request, which yields a Caller, and then authorizes that caller for
// each resource that the request touches. Users come from a lookup function and from the files of
// RocketMQ 4 (plain.go). Users and policies are immutable, and decisions are never cached, so a
// change applies to the next request. Admitting a remoting request does not allocate.
//
// A held poll or the membership of a consumer group outlasts the request that was checked. A Watch
// therefore records the permissions on which a connection rests, and ends the connection when one
// of them is revoked.
//
// # Invariants
//
//   - Whatever is not granted is refused: a request without declared Needs, a resource that no rule
//     covers, and a request from an unknown address under a rule that names addresses.
//   - Among the rules of one scope, a denial wins. Policy.Decide gives the order of the scopes.
//   - No wildcard grants Sub on the system topics of timers and transactions, because those hold
//     the pending messages of all topics, including denied ones.
//   - The code that makes a request decides whether it is signed, and never the request's fields. A
//     server forwards a client's request on a remoting.Conn, which signs nothing.
//   - Broken ACL files never replace the last good rules.
//   - The audit log gets no password and no signature. It has about refusalsPerSecond refusals a
//     second, so that clients without rights cannot fill the disk. The counters count all.
package auth

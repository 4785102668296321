// Package heartbeat names what a proxy adds to the heartbeats that it sends for its clients.
package heartbeat

// UncalledField in HEART_BEAT means that the client is a simple consumer that has never asked this proxy for
// messages. A broker of an earlier release ignores it.
const UncalledField = "castorUncalled"

// Package find answers the question "where is my message?".
//
// The retries and dead letters of a message can be on another broker group than the message.
// [Search] therefore asks every broker group for the messages with a key or an id, and join.go
// combines the answers into one state for each message and consumer group. The brokers derive their
// states in broker/internal/observe/locate.
//
// A broker group that is down, or that could not search everything, is a gap of the report, because
// "not found" would otherwise be untrue.
//
// Apache's brokers are asked through their key index (apache.go). They need the topic, tell only
// whether a consumer group's offset is past a message, and do not mark dead letters.
package find

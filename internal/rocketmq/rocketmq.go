// Package rocketmq holds the facts that servers and tools must agree on: reserved names, message
// properties, and the marks in a stored record. Other packages ask it instead of keeping lists.
package rocketmq

// MaxPopMessages is the largest number of messages in one pop.
const MaxPopMessages = 32

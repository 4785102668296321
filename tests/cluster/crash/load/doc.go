// Command load is the client of the crash test. One process lives through all kills of a store.
//
//	load -b ADDR -seed N
//
// It runs every flow and setting of package workload, and excuses nothing. It reads one command from
// each line of its input, and answers with a line that begins with "ok", or exits with an error:
//
//	send     adds as many sends as the broker takes, until the broker is killed
//	verify   follows the restart: it judges the history so far, and finds each new message by its key
//	finish   requires every consumer to receive every message, and reads all queues, keys and settings again
//
// pipeline.go adds a promise to those of the workload: the sends of one connection are stored in their
// order, once at most and without gaps, even if the client does not wait for the answers.
package main

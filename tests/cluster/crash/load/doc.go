// Command load is the client of the crash tests. One process lives through all kills and power cuts of a
// broker group.
//
//	load -b MASTER[,FOLLOWER...] -name BROKER_NAME -seed N
//
// It runs every flow and setting of package workload, creates consumer groups and users, and excuses
// nothing. It reads one command from each line of its input, after which the address of a new master may
// follow. It answers with a line that begins with "ok", or exits with an error:
//
//	send     adds as many sends as the broker takes, until the broker is killed
//	hold     follows the kill: no request begins until verify, because only that can name the master
//	verify   follows the restart: it judges the history so far, and finds each new message by its key
//	finish   requires every consumer to receive every message, and reads all queues, keys and settings again.
//	         Each replica must serve the queues and settings by itself
//
// pipeline.go adds a promise to those of the workload: the sends of one connection are stored in their
// order, once at most and without gaps, even if the client does not wait for the answers.
package main

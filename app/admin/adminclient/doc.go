// Package adminclient is a typed client for the administration requests of name servers, brokers
// and controllers. It works with Castor and with Apache RocketMQ 5.
//
// A method that takes an address sends one kind of request to that server. A method that takes a
// list of brokers combines their responses. The other methods find their servers through the name
// servers. The package prints nothing and caches nothing.
//
// # Changing a cluster
//
// Each broker group stores its own topics, consumer groups and users, and a name server drops a
// broker group whose brokers have stopped. A tool that wrote only to the registered masters would
// report success although a stopped broker group returns later without the change. So:
//   - A [Roster] also lists the broker groups that only a name server's memory, a controller or
//     another master knows.
//   - A change succeeds only if every broker group has it, or is sure to fetch it from another
//     before it serves ([Roster.Judge]). Otherwise the error names those with and without it.
//   - A change that does harm if only some broker groups have it does not begin while one would be
//     left out ([Roster.RequireAll]).
//   - Every broker group is asked whether it protects a topic before any deletes or empties it, so
//     one protected copy saves all. Apache's tool may already have deleted an unprotected copy when
//     it is refused.
//   - A topic brings clients to a broker group, so [Client.WriteSettings] opens it only after the
//     users, consumer groups and offsets that those clients need.
//
// # Beside another cluster
//
// Castor can share its name servers with Apache's cluster. [Client.Cluster] is then set, and the
// brokers of all other clusters are neighbors.
//   - Health, definitions, the history and deletions cover only the client's own cluster.
//   - Messages, lag, dead letters and resets follow the routes, and so include the neighbors.
//   - A topic of which a neighbor has queues is neither deleted nor opened for sends (neighbor.go).
//
// # Resending dead letters
//
// [Client.ResendDeadLetters] sends each dead letter to the consumer group's retry topic, or to its
// original topic under a new id. It marks a letter as resent only after the send is acknowledged,
// so an interruption or a failover can duplicate a letter, but cannot lose one. The marks are
// written in batches, and a process that is killed leaves one batch open (markBatch).
//
// # Large tables
//
// A frame of 16 MiB holds about 75,000 topics, so tables are read in pages (pages.go).
package adminclient

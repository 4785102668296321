// Package tenants searches for ways in which one team can reach or harm another on a shared cluster.
//
// It starts three hosts of `castor init` on loopback, with a second broker group and a port keeper. The other
// team is an ordinary application that uses every kind of message. The first team sends drawn requests at every
// door, and answers every event. It knows all about the other team's messages apart from their content.
//
// The requests, their fields and their bodies come from the servers' own tables and from gRPC's reflection, so a
// new request needs no line here. Each begins as one that an ordinary client could send, and then gets up to
// three deviations. After them, each list of each body is filled with empty things, up to the size of a frame.
//
// # The judges
//
//	secrecy    No byte of the other team's messages reaches the first team.
//	integrity  The other team gets exactly its own messages, once. Its definitions, subscriptions, offsets, locks
//	           and connections are unchanged, and no connection between servers is closed for a bad frame.
//	survival   No process ends, and no panic is counted.
//	memory     While a request is repeated with new names, the live heap exceeds the ledger's use by no more than
//	           the memory that the ledger leaves free. A scrape stays small, and has no client's text as a label.
//	doors      A door refuses what the master refuses.
//
// No judge measures speed. A request of the other team may be refused as busy or may time out, and its message
// is then allowed to be missing.
//
// # Running it
//
//	make tenants-short
//	make tenants SEED=7 TENANTS='-requests 200000 -all -castor /path/to/castor'
//
// A seed fixes the choices of each request. The offsets and handles in it come from the running cluster, so a
// fault that depends on a race may need several runs.
//
// # Reading order
//
// search_test.go has the course of a run, teams_test.go the names and rights, and draw_test.go the requests.
package tenants

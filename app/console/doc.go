// Package console serves the web console.
//
// Pages are rendered on the server. A handler calls the admin client with the credentials of the
// session and appends blocks (view.go) to a page, which a single html/template renders. A GET
// request changes nothing in the cluster. The only script reports the browser's zone, fetches
// suggestions, shows the values of plots, copies commands, continues searches and refreshes live
// pages.
//
// # Rights
//
// The console has no users or rights of its own. It signs each request with the password of the
// session, so the brokers decide (session.go).
//   - A broker without authentication accepts any password. A login therefore also checks that a
//     broker refuses a random one.
//   - Name servers check no passwords, so a session's password is checked again before each change
//     and after recheckInterval. The session ends if the brokers refuse it, but not in an outage.
//   - Brokers grant everything to a member of the cluster. The cluster secret is therefore used
//     only to switch masters and to remove a deleted topic from the name servers, after a broker
//     has checked the user's rights (transport.go).
//   - Failed logins are limited by source address, because a limit by user would let a stranger
//     lock an operator out (loginlimit.go).
//
// # Bounded pages
//
// The console filters messages itself, so a page ends after a bounded amount of work however few
// messages match (browse.go, scan.go). A server that does not answer costs a page only one timeout
// (failFastTransport).
//
// # Languages
//
// English text has the type label and is the key of its translation in assets/zh. The sentences of
// servers are recognized by their formats there (language.go). Users' data is never translated or
// treated as markup.
//
// Server.Run owns all goroutines: the HTTP server, the expiry of sessions, and resend jobs. A
// resend therefore continues when its page is closed, and ends with the console. Nothing else asks
// the cluster while no page is open. Start with the route table in server.go.
package console

// Package console serves the web console.
//
// Pages are rendered on the server. A handler calls the admin client with the credentials of the
// session and appends blocks (view.go) to a page, which a single html/template renders. A GET
// request changes nothing in the cluster. The only script reports the browser's zone, fetches
// suggestions, shows the values of plots and refreshes live pages.
//
// English text has the type label and is the key of its translation in assets/zh. The
// sentences of servers are recognized by their formats there (language.go). Users' data is never
// translated or treated as markup.
//
// Server.Run owns all goroutines: the HTTP server, the sampler of the plots, and resend jobs.
// Start with the route table in server.go.
package console

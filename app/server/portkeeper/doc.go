// Package portkeeper keeps a broker's address usable after the broker has ended. Clients learn a
// new master only from their route poll, every 30 seconds; until then the keeper relays them to a
// replica.
//
// The broker opens its listeners through Ports, which starts the keeper process (Main) and shares
// the listeners with it over a socket pair. The keeper accepts only after the broker has closed a
// listener or died. It ends when its time is over, when no replica is alive, when the broker had no
// client, or when a new broker has taken every port over through an abstract Unix socket. It fails
// every health check, and dismisses its clients shortly before its time is over, so that a load
// balancer leads them to another replica.
//
// # Open connections
//
//   - At an orderly stop, each connection moves to the keeper between two requests, so none fails.
//   - At a crash, the requests in flight fail. Clients do not reliably notice that when a
//     connection just closes, so the keeper holds a duplicate of its socket (handoff.ConnState). It
//     provokes a harmless "decode exception" in the Java client, which then retries at once, and it
//     answers the Go client's pulls with an error.
//   - A broker that starts again as the same user takes over the ports and the connections.
//
// # Invariants
//
//   - A connection moves between processes only at a frame boundary, with no request outstanding
//     except long polls, which are repeated. No send is lost, repeated or reordered by a move.
//   - A TLS connection is relayed, but cannot move. The broker that holds its keys dismisses the
//     client, when it stops or when the keeper asks for that. It closes the connection after the
//     last reply, or after handoff.DismissLimit.
//   - The keeper relays only to brokers. It answers a probe itself and closes a connection that
//     another keeper opens, so relays cannot form a loop.
//   - Descriptors pass only between processes of one user.
//   - The keeper inherits no file, pipe, terminal or working directory, and so writes no log.
//
// Start reading at ports_linux.go for the broker's side and keeper_linux.go for the keeper's.
package portkeeper

import (
	"context"
	"time"

	"github.com/castor-mq/castor/internal/auth/membership"
)

// Command is the subcommand that must run Main.
const Command = "portkeeper"

// Group is a broker's view of its replicas.
type Group interface {
	// Peers returns the addresses of the other replicas, the preferred ones first.
	Peers(ctx context.Context) ([]string, error)
	// SyncStateSetEpoch changes when Peers may have changed.
	SyncStateSetEpoch() int32
	// ProxyPolicy returns the current rules for PROXY headers.
	ProxyPolicy() membership.ProxyPolicy
}

// Config configures a keeper.
type Config struct {
	// Keep is how long the keeper relays. Zero starts no keeper.
	Keep time.Duration
	// Supervised makes the keeper ignore SIGTERM, which systemd sends to all processes of a
	// service.
	Supervised bool
}

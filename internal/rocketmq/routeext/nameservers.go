package routeext

import (
	"net"
	"slices"
	"strings"
)

// Ext fields of BROKER_HEARTBEAT to a name server.
const (
	// NameServersField has the working name servers of the sender, and in the response those of the other replicas of
	// its broker group.
	NameServersField = "nameServers"
	// IDField is in the response to a request with NameServersField. It holds the name server's own id.
	IDField = "nameServerId"
)

const (
	// MaxNameServers bounds a list of name servers.
	MaxNameServers = 16
	maxEntryBytes  = 300
)

// NameServer is an address of a name server. Its id is chosen at each start, and shows whether two addresses lead to
// the same process.
type NameServer struct{ ID, Addr string }

// FormatNameServers returns the value of NameServersField.
func FormatNameServers(list []NameServer) string {
	var entries []string
	for _, s := range list {
		entries = append(entries, s.ID+"="+s.Addr)
	}
	return strings.Join(entries, ";")
}

// ParseNameServers returns the first MaxNameServers different entries that are well formed. It keeps nothing of text.
func ParseNameServers(text string) (list []NameServer) {
	for entry := range strings.SplitSeq(text, ";") {
		if len(entry) > maxEntryBytes || len(list) == MaxNameServers {
			continue
		}
		id, addr, _ := strings.Cut(strings.Clone(entry), "=")
		host, _, err := net.SplitHostPort(addr)
		if s := (NameServer{id, addr}); err == nil && id != "" && host != "" && !slices.Contains(list, s) {
			list = append(list, s)
		}
	}
	return list
}

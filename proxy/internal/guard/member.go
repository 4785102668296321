package guard

import (
	"net/netip"

	"github.com/castor-mq/castor/internal/auth/membership"
)

// member lets a proxy prove its own user to the brokers, which then believe the addresses of its clients.
// Nobody proves anything to a proxy.
type member struct{ g *Guard }

// Member returns the argument of remoting.TLS.UseUsers.
func (g *Guard) Member() membership.Users { return member{g} }

// Own implements membership.Users. An account that is lent to all clients proves nothing.
func (m member) Own() (name, password string) {
	if own := m.g.Own(); own != m.g.lent {
		return own.AccessKey, own.SecretKey
	}
	return "", ""
}

// Passwords implements membership.Users.
func (member) Passwords(string) []string { return nil }

// Requires implements membership.Users.
func (member) Requires(netip.Addr) bool { return false }

// RelayKeys implements membership.Users.
func (member) RelayKeys() [][]byte { return nil }

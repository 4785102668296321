package remoting

import (
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// oneUser knows the super user root until it is deleted.
type oneUser struct {
	password          string
	deleted, required atomic.Bool
}

func (u *oneUser) Own() (name, password string) { return "root", u.password }
func (u *oneUser) Requires(netip.Addr) bool     { return u.required.Load() }
func (u *oneUser) RelayKeys() [][]byte          { return nil }

func (u *oneUser) Passwords(name string) []string {
	if name != "root" || u.deleted.Load() {
		return nil
	}
	return []string{u.password}
}

func withOneUser(password string) (*TLS, *oneUser) {
	t := check.Must(NewTLS(conf.TLS{TLSServerMode: "disabled"}, vfs.OS{}, clock.Real{}, zap.NewNop()))
	u := &oneUser{password: password}
	t.UseUsers(u)
	return t, u
}

func TestLinkEndsWithTheReasonForWhichItWasAdmitted(t *testing.T) {
	for name, c := range map[string]struct {
		password       string
		deleted, stays bool
	}{
		"a super user":             {password: "right", stays: true},
		"a deleted one":            {password: "right", deleted: true},
		"one that was not checked": {password: "wrong"},
	} {
		t.Run(name, func(t *testing.T) {
			server, users := withOneUser("right")
			client, _ := withOneUser(c.password)
			l := check.Must(net.Listen("tcp", "127.0.0.1:0"))
			defer func() { _ = l.Close() }()
			accepted := make(chan net.Conn, 1)
			go func() {
				for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
					if stream, err := server.AcceptPeer(t.Context(), nc.(*net.TCPConn), true); err == nil {
						accepted <- stream
					}
				}
			}()
			link := check.Must(client.DialPeer(t.Context(), l.Addr().String(), true))
			defer func() { _ = link.Close() }()
			check.Must(link.Write([]byte{0}))
			stream := <-accepted
			defer func() { _ = stream.Close() }()

			users.required.Store(true)
			users.deleted.Store(c.deleted)
			now := time.Now()
			server.EndRevoked(now)
			server.EndRevoked(now.Add(revocationDelay))
			_, _ = stream.Write([]byte{1})
			_, err := io.ReadFull(link, make([]byte, 1))
			check.Equal(t, "the link stays", err == nil, c.stays)
		})
	}
}

package membership

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
)

// UserProtocol is the ALPN name of the proof of a broker that has a user but no cluster secret.
//
// After the handshake the client sends the length of the user's name in two bytes, the name, and an HMAC-SHA256
// under the password of a value that is exported from the TLS session. The server answers with one byte. It
// sends nothing that depends on a password, so a stranger gets nothing from which to guess one.
const UserProtocol = "castor-user/1"

// The server answers with confirmation, or with one of these.
const (
	refusal    = 0
	toleration = 2 // The proof has failed, and the client may connect again without one.
)

const maxUserNameBytes = 1 << 10

// ErrRefusedUser is the result of a proof that the server does not accept.
var ErrRefusedUser = errors.New("the other broker does not know this one's user as a super user with that " +
	"password; give all brokers the same innerClientAuthenticationCredentials")

// Users is what the users of a broker or proxy mean for its links to brokers.
type Users interface {
	// Own returns the user that this server proves. The name is empty if there is none. It must be quick.
	Own() (name, password string)
	// Passwords returns those with which a user proves membership. There are none for an ordinary user.
	Passwords(name string) []string
	// Requires reports whether a connection from an address needs a proof.
	Requires(from netip.Addr) bool
	// RelayKeys returns the keys of ProxyPolicy.
	RelayKeys() [][]byte
}

// ProveUser runs the client's side on a connection that has negotiated UserProtocol, and reports whether
// the proof holds.
func ProveUser(ctx context.Context, tc *tls.Conn, name, password string) (proven bool, _ error) {
	proof, err := userProof(tc, password)
	if err != nil {
		return false, err
	}
	stop := context.AfterFunc(ctx, func() { _ = tc.NetConn().Close() })
	answer := make([]byte, 1)
	_, err = tc.Write(slices.Concat([]byte{byte(len(name) >> 8), byte(len(name))}, []byte(name), proof))
	if err == nil {
		_, err = io.ReadFull(tc, answer)
	}
	if !stop() {
		err = ctx.Err()
	}
	switch {
	case err != nil:
		return false, fmt.Errorf("prove this server's user: %w", err)
	case answer[0] == refusal:
		return false, ErrRefusedUser
	}
	return answer[0] == confirmation, nil
}

// CheckUser runs the server's side, and returns the user that the client has proved, or "". Without one, the
// client is told to connect again without a proof, unless one is required.
func CheckUser(tc *tls.Conn, users Users, required bool) (name string, _ error) {
	var size [2]byte
	if _, err := io.ReadFull(tc, size[:]); err != nil {
		return "", err
	}
	n := int(size[0])<<8 | int(size[1])
	if n > maxUserNameBytes {
		return "", fmt.Errorf("the user's name in a proof of membership has %d bytes", n)
	}
	claim := make([]byte, n+sha256.Size)
	if _, err := io.ReadFull(tc, claim); err != nil {
		return "", err
	}
	name = string(claim[:n])
	proven := slices.ContainsFunc(users.Passwords(name), func(password string) bool {
		want, err := userProof(tc, password)
		return err == nil && hmac.Equal(want, claim[n:])
	})
	answer := byte(confirmation)
	if !proven {
		name = ""
		if answer = toleration; required {
			answer = refusal
		}
	}
	_, err := tc.Write([]byte{answer})
	return name, err
}

func userProof(tc *tls.Conn, password string) ([]byte, error) {
	state := tc.ConnectionState()
	session, err := state.ExportKeyingMaterial("EXPORTER-"+UserProtocol, nil, sha256.Size)
	if err != nil {
		return nil, err
	}
	sum := hmac.New(sha256.New, []byte(password))
	sum.Write(session)
	return sum.Sum(nil), nil
}

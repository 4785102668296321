package bench

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// addCredentials gives every template an access key and room for a signature. It must be called
// before the encoder is used.
func (f *frameEncoder) addCredentials(c auth.Credentials) {
	const opening, signatureLen = `"extFields":{`, 28
	f.secret = auth.NewSecret(c.SecretKey)
	if f.secret == nil {
		return
	}
	var w header.Writer
	w.String("AccessKey", c.AccessKey)
	w.String("Signature", strings.Repeat("=", signatureLen))
	added := append(w.Buf, ',')
	for i := range f.byWidth {
		t := &f.byWidth[i]
		if t.frame == nil {
			continue
		}
		t.frame = slices.Insert(t.frame, bytes.Index(t.frame, []byte(opening))+len(opening), added...)
		for _, at := range []*int{&t.opaque, &t.queue, &t.born, &t.key, &t.bodyAt} {
			*at += len(added)
		}
		binary.BigEndian.PutUint32(t.frame, uint32(len(t.frame)-4))
		binary.BigEndian.PutUint32(t.frame[4:], uint32(t.bodyAt-8))
	}
}

// sign completes a frame of append, if the encoder has credentials.
func (f *frameEncoder) sign(frame []byte, scratch *remoting.Command) {
	if f.secret != nil && scratch.Parse(frame[4:]) == nil {
		f.secret.SignInPlace(scratch)
	}
}

// signedConn is one connection to the target, whose requests are signed and have no timeout.
type signedConn struct {
	conn *remoting.Conn
	auth.Credentials
}

func (t *target) connect(ctx context.Context) (signedConn, error) {
	conn, err := t.Conns.Conn(ctx, t.addr)
	return signedConn{conn, t.Credentials}, err
}

func (c signedConn) Call(ctx context.Context, rc code.Request, h header.Appender, b []byte) (*remoting.Reply, error) {
	return c.conn.Call(ctx, rc, c.Sign(h, b), b)
}

func (c signedConn) Go(rc code.Request, h header.Appender, b []byte, done func(*remoting.Reply, error)) {
	c.conn.Go(rc, c.Sign(h, b), b, done)
}

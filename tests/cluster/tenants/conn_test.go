package tenants

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// timeout bounds each wait for something that must happen. It is long because the machine may be busy.
const timeout = time.Minute

var (
	errClosed   = errors.New("the connection was closed")
	errNoAnswer = errors.New("no answer has come")
)

// answer is a frame from a server, which is a response or an event.
type answer struct {
	remoting.Command
	raw []byte
}

func (a *answer) status() code.Response { return code.Response(a.Code) }

func (a *answer) String() string { return fmt.Sprintf("%v %.300q", a.status(), a.Remark) }

func (a *answer) number(name string) int64 {
	n, _ := strconv.ParseInt(a.field(name), 10, 64) // A missing field counts as 0.
	return n
}

func (a *answer) field(name string) string {
	text, _ := a.Ext(name)
	return text
}

// conn is a remoting connection on which many requests can be under way.
type conn struct {
	stream  net.Conn
	onEvent func(*conn, *answer) // It runs on a goroutine of its own.
	writing sync.Mutex

	mu      sync.Mutex
	opaque  int32
	waiting map[int32]func(*answer) // It is nil once the connection is closed.
}

// dialFrom connects from one of the addresses of the loopback network.
func dialFrom(ctx context.Context, source, addr string) (net.Conn, error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}, Timeout: timeout}
	return dialer.DialContext(ctx, "tcp", addr)
}

func dial(config *tls.Config, source, addr string, onEvent func(*conn, *answer)) (*conn, error) {
	socket, err := dialFrom(context.Background(), source, addr)
	if err != nil {
		return nil, err
	}
	config = config.Clone()
	config.ServerName, _, _ = net.SplitHostPort(addr)
	c := &conn{stream: tls.Client(socket, config), onEvent: onEvent, waiting: map[int32]func(*answer){}}
	go c.read()
	return c, nil
}

func (c *conn) read() {
	defer c.close()
	in := bufio.NewReaderSize(c.stream, 16<<10)
	var size [4]byte
	for {
		if _, err := io.ReadFull(in, size[:]); err != nil {
			return
		}
		a := &answer{raw: make([]byte, min(binary.BigEndian.Uint32(size[:]), remoting.LargestFrame))}
		if _, err := io.ReadFull(in, a.raw); err != nil || a.Parse(a.raw) != nil {
			return
		}
		if !a.IsResponse() {
			go c.onEvent(c, a)
			continue
		}
		c.mu.Lock()
		then := c.waiting[a.Opaque]
		delete(c.waiting, a.Opaque)
		c.mu.Unlock()
		if then != nil {
			then(a)
		}
	}
}

// prepare returns the bytes of a request. then is called once, with nil if the connection closes first.
func (c *conn) prepare(f frame, then func(*answer)) []byte {
	c.mu.Lock()
	c.opaque++
	opaque, isOpen := c.opaque, c.waiting != nil
	if isOpen {
		c.waiting[opaque] = then
	}
	c.mu.Unlock()
	if !isOpen {
		then(nil)
	}
	return f.encode(opaque)
}

func (c *conn) write(data []byte) {
	c.writing.Lock()
	defer c.writing.Unlock()
	_ = c.stream.SetWriteDeadline(time.Now().Add(timeout)) // The write fails too.
	if _, err := c.stream.Write(data); err != nil {
		c.close()
	}
}

func (c *conn) call(f frame) (*answer, error) {
	answers := make(chan *answer, 1)
	c.write(c.prepare(f, func(a *answer) { answers <- a }))
	select {
	case a := <-answers:
		if a == nil {
			return nil, errClosed
		}
		return a, nil
	case <-time.After(timeout):
		return nil, errNoAnswer
	}
}

func (c *conn) isClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.waiting == nil
}

func (c *conn) close() {
	c.mu.Lock()
	waiting := c.waiting
	c.waiting = nil
	c.mu.Unlock()
	_ = c.stream.Close()
	for _, then := range waiting {
		then(nil)
	}
}

// connections holds the open connections of a team. The zero value is ready for use.
type connections struct {
	mu    sync.Mutex
	byKey map[string]*conn
}

// get returns the connection with a key, and opens one if there is none or it has been closed.
func (p *connections) get(key string, open func() (*conn, error)) (c *conn, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c = p.byKey[key]; c != nil && !c.isClosed() {
		return c, nil
	}
	if c, err = open(); err != nil {
		return nil, err
	}
	if p.byKey == nil {
		p.byKey = map[string]*conn{}
	}
	p.byKey[key] = c
	return c, nil
}

func (p *connections) close() {
	p.mu.Lock()
	open := p.byKey
	p.byKey = nil
	p.mu.Unlock()
	for _, c := range open {
		c.close()
	}
}

package portkeeper

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/auth/membership"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
)

// The kinds of messages. A takeover crosses releases, so kinds and fields keep their names.
const (
	kindStatus   = "status"   // Status
	kindListener = "listener" // a listening socket
	kindRelease  = "release"  // the broker no longer accepts on Addr
	kindConn     = "conn"     // a socket that was accepted on Addr, and its State
	kindGuard    = "guard"    // a socket that the broker still serves, and its connection state
)

const (
	maxMessageSize  = 64 << 20
	maxMessageFiles = 2
	writeTimeout    = 3 * time.Second
)

// status holds the facts by which a keeper decides whether, where and how long to relay.
type status struct {
	Config
	Peers      []string
	HasClients bool
	Proxies    membership.ProxyPolicy
}

func (s *status) worthKeeping() bool { return s.HasClients && len(s.Peers) > 0 }

type message struct {
	Kind   string
	Addr   string        `json:",omitzero"`
	Status status        `json:",omitzero"`
	State  handoff.State `json:",omitzero"`

	files []*os.File // of a received message; the receiver closes them
}

func (m *message) close() {
	for _, f := range m.files {
		_ = f.Close()
	}
}

var errNoSocket = errors.New("the port keeper's control message holds no TCP socket")

// listener returns a duplicate of the message's socket.
func (m *message) listener() (*net.TCPListener, error) {
	if len(m.files) == 0 {
		return nil, errNoSocket
	}
	ln, err := net.FileListener(m.files[0])
	if tcp, ok := ln.(*net.TCPListener); ok {
		return tcp, nil
	}
	return nil, errors.Join(errNoSocket, err)
}

// conn returns a duplicate of the message's socket.
func (m *message) conn() (*handoff.Conn, error) {
	if len(m.files) == 0 {
		return nil, errNoSocket
	}
	nc, err := net.FileConn(m.files[0])
	if tcp, ok := nc.(*net.TCPConn); ok {
		return &handoff.Conn{TCPConn: tcp, State: m.State}, nil
	}
	return nil, errors.Join(errNoSocket, err)
}

// channel carries messages over a Unix socket: a length with the descriptors attached, then JSON.
type channel struct {
	*net.UnixConn
	sending sync.Mutex
}

// fileChannel turns a descriptor into a channel, which then owns it.
func fileChannel(fd int) (*channel, error) {
	file := os.NewFile(uintptr(fd), "channel")
	defer func() { _ = file.Close() }()
	nc, err := net.FileConn(file)
	if conn, ok := nc.(*net.UnixConn); ok {
		return &channel{UnixConn: conn}, nil
	}
	return nil, errors.Join(errors.New("the port keeper's channel to the broker is not a Unix socket"), err)
}

// send writes a message. The files must stay open until it returns.
func (c *channel) send(m *message, files ...syscall.Conn) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	var rights []byte
	for _, f := range files {
		if err := withFD(f, func(fd int) { rights = append(rights, unix.UnixRights(fd)...) }); err != nil {
			return err
		}
	}
	c.sending.Lock()
	defer c.sending.Unlock()
	_ = c.SetWriteDeadline(time.Now().Add(writeTimeout))
	if _, _, err = c.WriteMsgUnix(binary.BigEndian.AppendUint32(nil, uint32(len(text))), rights, nil); err == nil {
		_, err = c.Write(text)
	}
	return err
}

func (c *channel) receive() (*message, error) {
	var head [4]byte
	rights := make([]byte, unix.CmsgSpace(4*maxMessageFiles))
	n, rightsLen, _, _, err := c.ReadMsgUnix(head[:], rights)
	if err != nil {
		return nil, err
	}
	m := new(message)
	controls, _ := unix.ParseSocketControlMessage(rights[:rightsLen])
	for i := range controls {
		fds, _ := unix.ParseUnixRights(&controls[i])
		for _, fd := range fds {
			m.files = append(m.files, os.NewFile(uintptr(fd), "received"))
		}
	}
	if _, err = io.ReadFull(c, head[n:]); err == nil {
		err = c.readBody(m, binary.BigEndian.Uint32(head[:]))
	}
	if err != nil {
		m.close()
		return nil, err
	}
	return m, nil
}

func (c *channel) readBody(m *message, size uint32) error {
	if size > maxMessageSize {
		return fmt.Errorf("the port keeper's control message of %d bytes is too large", size)
	}
	text := make([]byte, size)
	if _, err := io.ReadFull(c, text); err != nil {
		return err
	}
	return json.Unmarshal(text, m)
}

// sameUser reports whether the process at the other end runs as this process's user.
func (c *channel) sameUser() (same bool) {
	_ = withFD(c, func(fd int) {
		cred, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
		same = err == nil && int(cred.Uid) == os.Geteuid()
	})
	return same
}

func withFD(c syscall.Conn, f func(fd int)) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Control(func(fd uintptr) { f(int(fd)) })
}

package service

import (
	"crypto/rand"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/coreos/go-systemd/v22/daemon"
)

// NewSocketName returns an unused name for a Unix socket. On Linux it needs no folder.
func NewSocketName() string {
	name := "castor-" + rand.Text()[:16]
	if runtime.GOOS == "linux" {
		return "@" + name
	}
	return filepath.Join(os.TempDir(), name)
}

// RemoveSocket removes the file that a socket has left behind, if it has one.
func RemoveSocket(name string) {
	if filepath.IsAbs(name) {
		_ = os.Remove(name) // It may not have been created.
	}
}

// Listener takes the notifications of one process and its children.
type Listener struct {
	// Name is the value of SocketVariable for that process.
	Name string

	conn   *net.UnixConn
	status chan string // It gets the last status when the reading has ended.
}

// Listen opens a socket, and calls onStart when the process says that it has started.
func Listen(onStart func()) (*Listener, error) {
	l := &Listener{Name: NewSocketName(), status: make(chan string, 1)}
	var err error
	l.conn, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: l.Name})
	if err != nil {
		return nil, err
	}
	go l.read(onStart)
	return l, nil
}

// read ends at an empty message.
func (l *Listener) read(onStart func()) {
	var status string
	buffer := make([]byte, maxMessageBytes)
	for {
		n, err := l.conn.Read(buffer)
		if err != nil || n == 0 {
			l.status <- status
			return
		}
		message := string(buffer[:n])
		if message == daemon.SdNotifyReady {
			onStart()
		} else if text, ok := strings.CutPrefix(message, statusPrefix); ok {
			status = text
		}
	}
}

// Close reads all that has been sent, and returns the last status.
func (l *Listener) Close() (status string) {
	defer RemoveSocket(l.Name)
	defer l.conn.Close() //nolint:errcheck // It was only read.
	if _, err := l.conn.WriteToUnix(nil, &net.UnixAddr{Name: l.Name, Net: "unixgram"}); err != nil {
		_ = l.conn.Close()
	}
	return <-l.status
}

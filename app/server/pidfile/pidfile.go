// Package pidfile lets mqshutdown find the running servers.
//
// A server holds a POSIX record lock on its file. The kernel names the holder of such a lock, drops
// it when the holder dies, and does not pass it to children. A file left by a killed server
// therefore never leads to a process that has reused its id.
package pidfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

const suffix = ".pid"

// File is the pid file of this process. It holds the process id and the host name, a line each.
type File struct{ file *os.File }

// Create removes the files of ended servers of the given kind, and writes one for this process. A
// process must not call Create or Find for that kind afterwards, which would drop its lock.
func Create(dir, kind string) (*File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	others, _ := Find(dir, kind)
	for _, s := range others {
		s.Close()
	}
	f, err := os.CreateTemp(dir, kind+"-")
	if err != nil {
		return nil, err
	}
	_, err = f.WriteString(content(os.Getpid()))
	err = errors.Join(err, unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}))
	if err == nil { // Other processes must see the file only once it is locked.
		err = os.Rename(f.Name(), f.Name()+suffix)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	return &File{f}, nil
}

// Remove deletes the file.
func (f *File) Remove() { _, _ = os.Remove(f.file.Name()+suffix), f.file.Close() }

func content(pid int) string {
	host, _ := os.Hostname()
	return fmt.Sprintf("%d\n%s\n", pid, host)
}

// Server is a running server. The caller must close it.
type Server struct {
	PID  int
	file *os.File
}

// Find returns the running servers of a kind and removes the files of ended ones. It skips servers
// of other hosts and containers that share the directory.
func Find(dir, kind string) ([]*Server, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var servers []*Server
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), kind+"-") || !strings.HasSuffix(entry.Name(), suffix) {
			continue
		}
		s, openErr := open(filepath.Join(dir, entry.Name()))
		if s != nil {
			servers = append(servers, s)
		} else if !errors.Is(openErr, fs.ErrNotExist) {
			err = errors.Join(err, openErr)
		}
	}
	return servers, err
}

func open(path string) (*Server, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	text, _ := io.ReadAll(io.LimitReader(f, 1024))
	pid, locked, err := lockHolder(f)
	switch {
	case err != nil:
	case !locked:
		_ = os.Remove(path)
	case pid > 0 && string(text) == content(pid):
		return &Server{pid, f}, nil
	}
	return nil, errors.Join(err, f.Close())
}

func lockHolder(f *os.File) (pid int, locked bool, err error) {
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	err = unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock)
	return int(lock.Pid), lock.Type != unix.F_UNLCK, err
}

// Running reports whether the server still holds its file.
func (s *Server) Running() bool {
	pid, locked, err := lockHolder(s.file)
	return err == nil && locked && pid == s.PID
}

// Signal signals the server unless it has ended. On Linux the handle refers to one process, not to
// its id, so checking the lock after taking the handle leaves no race.
func (s *Server) Signal(sig os.Signal) error {
	process, err := os.FindProcess(s.PID)
	if err != nil {
		return err
	}
	defer func() { _ = process.Release() }()
	if !s.Running() {
		return nil
	}
	if err := process.Signal(sig); !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

// Close releases the handle. It does not affect the server.
func (s *Server) Close() { _ = s.file.Close() }

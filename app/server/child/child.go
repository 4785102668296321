// Package child runs a server as a child process, for castor chaos and for tests.
package child

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"
)

// Process is a server that can be started again after it has ended. Its methods are for one
// goroutine.
type Process struct {
	// OS is the process of the latest start.
	OS *os.Process

	name, logFile string     // For errors.
	exited        chan error // Nil while the process is not running.
}

// Start starts cmd, and appends its output to logFile. It does not wait until the server serves.
// The process leads a process group of its own, and on Linux dies with this one.
func (p *Process) Start(name string, cmd *exec.Cmd, logFile string) error {
	log, err := os.OpenFile(logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close() //nolint:errcheck // The child has its own descriptor.
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = Attributes()
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	p.OS = cmd.Process
	p.name = name
	p.logFile = logFile
	p.exited = exited
	return nil
}

// Running reports whether the process was started, and no method has seen its end since.
func (p *Process) Running() bool { return p.exited != nil }

// Stop sends a signal to a running process and waits for its exit, which must be clean unless the
// signal is SIGKILL.
func (p *Process) Stop(signal syscall.Signal, timeout time.Duration) error {
	if !p.Running() {
		return nil
	}
	_ = p.OS.Signal(signal) // It may have exited already.
	select {
	case err := <-p.exited:
		p.exited = nil
		if signal != syscall.SIGKILL && err != nil {
			return fmt.Errorf("%s exited with %w; see %s", p.name, err, p.logFile)
		}
		return nil
	case <-time.After(timeout):
		return fmt.Errorf("%s did not exit within %v", p.name, timeout)
	}
}

// CheckAlive returns an error if the process has exited on its own.
func (p *Process) CheckAlive() error {
	select {
	case err := <-p.exited:
		p.exited = nil
		return fmt.Errorf("%s exited unexpectedly (%v); see %s", p.name, err, p.logFile)
	default:
		return nil
	}
}

// WriteConfig writes a configuration file. The values must need no escapes.
func WriteConfig(path string, keys map[string]string) error {
	var text []byte
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		text = fmt.Appendf(text, "%s=%s\n", key, keys[key])
	}
	return os.WriteFile(path, text, 0o600)
}

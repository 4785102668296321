package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/app/server/portkeeper"
)

const (
	supported    = true
	restartDelay = time.Second
	keeperArgs   = "castor\x00" + portkeeper.Command + "\x00"
)

type supervisor struct {
	log      *zap.Logger
	broker   int  // the process id, or 0 while none runs
	exitCode int  // of the last broker
	stopping bool // after one signal
	killing  bool // after two
	restart  <-chan time.Time
}

// Run runs this command again as a child, and returns its exit code once the broker and its port
// keeper have ended. A broker that fails is restarted while a keeper holds its port; otherwise the
// restart is left to the service manager. The first SIGTERM or SIGINT stops the broker, the second
// kills everything. The end of ctx stops the broker too.
func Run(ctx context.Context, log *zap.Logger) (int, error) {
	runtime.LockOSThread() // Pdeathsig refers to the thread that starts the child.
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return 0, fmt.Errorf("supervisorMode: cannot adopt orphaned processes (PR_SET_CHILD_SUBREAPER): %w", err)
	}
	exits := make(chan os.Signal, 1)
	stops := make(chan os.Signal, 2)
	signal.Notify(exits, unix.SIGCHLD)
	signal.Notify(stops, unix.SIGTERM, unix.SIGINT)
	if ctx.Err() != nil { // A signal arrived earlier.
		return 0, nil
	}
	s := &supervisor{log: log}
	err := s.start()
	cancelled := ctx.Done()
	signalled := false
	for err == nil && s.brokerOrKeeperRuns() {
		select {
		case <-exits:
			s.reap()
		case <-cancelled:
			cancelled = nil
			s.stop(false)
		case <-stops:
			s.stop(signalled)
			signalled = true
		case <-s.restart:
			err = s.start()
		}
	}
	return s.exitCode, err
}

func (s *supervisor) brokerOrKeeperRuns() bool { return s.broker != 0 || len(keepers()) > 0 }

func (s *supervisor) start() (err error) {
	s.broker, err = syscall.ForkExec("/proc/self/exe", os.Args, &syscall.ProcAttr{
		Env:   append(os.Environ(), parentVariable+"="+strconv.Itoa(os.Getpid())),
		Files: []uintptr{0, 1, 2},
		Sys:   &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL},
	})
	if err != nil {
		return fmt.Errorf("start the broker process: %w", err)
	}
	s.log.Info("broker process started", zap.Int("pid", s.broker))
	return nil
}

func (s *supervisor) stop(kill bool) {
	if s.stopping && !kill {
		return
	}
	sig := unix.SIGTERM
	if kill {
		sig = unix.SIGKILL
		s.killing = true
		killKeepers()
	}
	s.stopping = true
	s.restart = nil
	if s.broker != 0 {
		_ = unix.Kill(s.broker, sig)
	}
}

// reap collects every child that has ended, including the orphans that this process has inherited.
func (s *supervisor) reap() {
	for {
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, unix.WNOHANG, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case pid <= 0:
			return
		case pid == s.broker:
			s.brokerEnded(status)
		}
	}
}

func (s *supervisor) brokerEnded(status unix.WaitStatus) {
	s.broker = 0
	s.exitCode = status.ExitStatus()
	if status.Signaled() {
		s.exitCode = 128 + int(status.Signal())
	}
	switch {
	case s.killing:
		killKeepers()
	case s.stopping || s.exitCode == 0:
		s.log.Info("the broker process has ended; waiting for its port keeper, which relays its clients to " +
			"another replica for up to portKeeperMillis, and then exiting")
	default:
		s.log.Error("the broker process failed, and is started again", zap.Int("exitCode", s.exitCode))
		s.restart = time.After(restartDelay)
	}
}

func killKeepers() {
	for _, pid := range keepers() {
		_ = unix.Kill(pid, unix.SIGKILL)
	}
}

// keepers returns the port keepers among this process's children. A keeper becomes a child when its
// broker ends. Other children, such as those of an entry point script, must not delay the exit.
func keepers() (pids []int) {
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || !isOwnChild(pid) {
			continue
		}
		if args, _ := os.ReadFile("/proc/" + entry.Name() + "/cmdline"); string(args) == keeperArgs {
			pids = append(pids, pid)
		}
	}
	return pids
}

func isOwnChild(pid int) bool {
	return unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil) == nil
}

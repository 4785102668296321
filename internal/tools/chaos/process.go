package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/castor-mq/castor/internal/tools/freeport"
)

// exitTimeout bounds the wait for a process after SIGKILL or SIGTERM.
const exitTimeout = 20 * time.Second

// process is one server of a cluster. Its methods are for one goroutine.
type process struct {
	name    string
	addr    string // Where other processes reach its remoting server.
	dir     string
	binary  string
	command string
	keys    map[string]string // Values of keys that end in Path or Dir are relative to dir.
	network *network
	site    *site // Nil unless the mode has sites.

	diskBytes int // The size of its small disk. Zero means smallDiskBytes.

	quorumAddr string   // The address of its controller, if it has one.
	neighbour  *process // The second broker of a container.

	// responsive is true while the process runs and is not suspended. Any goroutine may read it.
	responsive atomic.Bool

	cmd     *exec.Cmd
	exited  chan error // Nil while the process is not running.
	mounted bool       // The store is on a small disk.
}

func (p *process) path(name string) string { return filepath.Join(p.dir, name) }

func (p *process) storeDir() string { return p.path("store") }

func (p *process) running() bool { return p.exited != nil }

func (p *process) writeConfig() error {
	if err := os.MkdirAll(p.dir, 0o755); err != nil {
		return err
	}
	var text []byte
	for _, key := range slices.Sorted(maps.Keys(p.keys)) {
		value := p.keys[key]
		if strings.HasSuffix(key, "Path") || strings.HasSuffix(key, "Dir") {
			value = p.path(value)
		}
		text = fmt.Appendf(text, "%s=%s\n", key, value)
	}
	return os.WriteFile(p.path("conf.properties"), text, 0o600)
}

// start starts the process unless it is running. It does not wait until the process serves.
func (p *process) start() error {
	if p.running() {
		return nil
	}
	log, err := os.OpenFile(p.path("log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close() //nolint:errcheck // The child has its own descriptor.
	cmd := exec.Command(p.binary, p.command, "-c", p.configFile())
	cmd.Env = append(os.Environ(), diskVariable+"="+p.path("disk"), clockVariable+"="+p.path("clock"),
		"CASTOR_RUN_DIR=off", "CASTOR_LOG_DIR=off")
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = childAttributes()
	if err := p.site.run(cmd.Start); err != nil {
		return err
	}
	if p.network != nil {
		p.network.setPID(p.name, cmd.Process.Pid)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	p.cmd, p.exited = cmd, exited
	p.responsive.Store(true)
	return nil
}

// kill sends SIGKILL to the server, but not to its port keeper, and waits for its exit.
func (p *process) kill() error { return p.stop(syscall.SIGKILL) }

// terminate sends SIGTERM and expects a clean exit.
func (p *process) terminate() error { return p.stop(syscall.SIGTERM) }

func (p *process) restart() error { return errors.Join(p.kill(), p.start()) }

func (p *process) stop(signal syscall.Signal) error {
	if !p.running() {
		return nil
	}
	p.responsive.Store(false)
	_ = p.cmd.Process.Signal(signal) // It may have exited already.
	select {
	case err := <-p.exited:
		p.exited = nil
		if signal == syscall.SIGTERM && err != nil {
			return fmt.Errorf("%s exited with %w; see %s", p.name, err, p.path("log"))
		}
		return nil
	case <-time.After(exitTimeout):
		return fmt.Errorf("%s did not exit within %v", p.name, exitTimeout)
	}
}

func (p *process) suspend() error {
	p.responsive.Store(false)
	return p.cmd.Process.Signal(syscall.SIGSTOP)
}

// resume continues a suspended process, or starts it again if its watchdog has killed it.
func (p *process) resume() error {
	_ = p.cmd.Process.Signal(syscall.SIGCONT)
	p.responsive.Store(true)
	select {
	case <-p.exited:
		p.exited = nil
	case <-time.After(10 * pollInterval): // The watchdog's signal may be under way.
	}
	return p.start()
}

// checkAlive returns an error if the process has exited on its own.
func (p *process) checkAlive() error {
	select {
	case err := <-p.exited:
		p.exited = nil
		p.responsive.Store(false)
		return fmt.Errorf("%s exited unexpectedly (%v); see %s", p.name, err, p.path("log"))
	default:
		return nil
	}
}

var keeperStarted = regexp.MustCompile(`port keeper started.*"pid": ?(\d+)`)

// waitKeepersGone waits for the exit of every port keeper that the log names. A keeper exits on its
// own once no replica is alive.
func (p *process) waitKeepersGone() error {
	log, _ := os.ReadFile(p.path("log")) // There is none if the process never started.
	keepers := keeperStarted.FindAllSubmatch(log, -1)
	return retry(context.Background(), func() error {
		for _, match := range keepers {
			command, _ := os.ReadFile(fmt.Sprintf("/proc/%s/cmdline", match[1]))
			if strings.Contains(string(command), "portkeeper") {
				return fmt.Errorf("port keeper %s of %s has outlived the cluster", match[1], p.name)
			}
		}
		return nil
	})
}

// move kills a broker and starts it on new ports.
func (p *process) move() error {
	if p.network != nil {
		return errors.New("a broker cannot change its address on the simulated network")
	}
	ports, err := freeport.Find(p.keys["bindAddress"], 2)
	if err != nil {
		return err
	}
	p.keys["listenPort"], p.keys["haListenPort"] = ports[0], ports[1]
	p.addr = net.JoinHostPort(p.keys["brokerIP1"], ports[0])
	return errors.Join(p.kill(), p.writeConfig(), p.start())
}

// wipe empties the store. It keeps the directory, which may be a mount point.
func (p *process) wipe() error {
	entries, err := os.ReadDir(p.storeDir())
	for _, entry := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(p.storeDir(), entry.Name())))
	}
	return err
}

func (p *process) restartEmpty() error { return errors.Join(p.kill(), p.wipe(), p.start()) }

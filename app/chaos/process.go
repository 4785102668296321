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
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/castor-mq/castor/app/server/child"
	"github.com/castor-mq/castor/app/server/freeport"
)

// exitTimeout bounds the wait for a process after SIGKILL or SIGTERM.
const exitTimeout = 20 * time.Second

// process is one server of a cluster. Its methods are for one goroutine.
type process struct {
	child.Process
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

	mounted bool // The store is on a small disk.
}

func (p *process) path(name string) string { return filepath.Join(p.dir, name) }

func (p *process) storeDir() string { return p.path("store") }

func (p *process) writeConfig() error {
	if err := os.MkdirAll(p.dir, 0o755); err != nil {
		return err
	}
	keys := maps.Clone(p.keys)
	for key, value := range keys {
		if strings.HasSuffix(key, "Path") || strings.HasSuffix(key, "Dir") {
			keys[key] = p.path(value)
		}
	}
	return child.WriteConfig(p.path("conf.properties"), keys)
}

// start starts the process unless it is running. It does not wait until the process serves.
func (p *process) start() error {
	if p.Running() {
		return nil
	}
	cmd := exec.Command(p.binary, p.command, "-c", p.configFile())
	cmd.Env = append(os.Environ(), diskVariable+"="+p.path("disk"), clockVariable+"="+p.path("clock"),
		"CASTOR_RUN_DIR=off", "CASTOR_LOG_DIR=off", "CASTOR_MOUNTS_DIR=off")
	if err := p.site.run(func() error { return p.Start(p.name, cmd, p.path("log")) }); err != nil {
		return err
	}
	if p.network != nil {
		p.network.setPID(p.name, p.OS.Pid)
	}
	p.responsive.Store(true)
	return nil
}

// kill sends SIGKILL to the server, but not to its port keeper, and waits for its exit.
func (p *process) kill() error { return p.stop(syscall.SIGKILL) }

// terminate sends SIGTERM and expects a clean exit.
func (p *process) terminate() error { return p.stop(syscall.SIGTERM) }

func (p *process) restart() error { return errors.Join(p.kill(), p.start()) }

func (p *process) stop(signal syscall.Signal) error {
	p.responsive.Store(false)
	return p.Stop(signal, exitTimeout)
}

func (p *process) suspend() error {
	p.responsive.Store(false)
	return p.OS.Signal(syscall.SIGSTOP)
}

// resume continues a suspended process, or starts it again if its watchdog has killed it.
func (p *process) resume() error {
	_ = p.OS.Signal(syscall.SIGCONT)
	p.responsive.Store(true)
	time.Sleep(10 * pollInterval) // The watchdog's signal may be under way.
	_ = p.CheckAlive()
	return p.start()
}

// checkAlive returns an error if the process has exited on its own.
func (p *process) checkAlive() error {
	err := p.CheckAlive()
	if err != nil {
		p.responsive.Store(false)
	}
	return err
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
				return fmt.Errorf("the process %s, which keeps the ports of %s open, has outlived the cluster",
					match[1], p.name)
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

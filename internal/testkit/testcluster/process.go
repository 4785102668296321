package testcluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/app/server/child"
	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// Binary returns the castor of the working tree: that in CASTOR_BIN, or else one that is built.
func Binary(t testing.TB) string {
	t.Helper()
	if dir := os.Getenv("CASTOR_BIN"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "castor")
	}
	path, err := build()
	check.NoError(t, err)
	return path
}

var build = sync.OnceValues(func() (string, error) { return Build("out/test/castor") })

// Build builds castor with further flags of go build, and returns its path. output is relative to the module. The
// binary stays there, so that it is linked again only after a change.
func Build(output string, flags ...string) (string, error) {
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	args := slices.Concat([]string{"build", "-buildvcs=false", "-o", output}, flags, []string{"./cmd/castor"})
	cmd := exec.Command("go", args...)
	cmd.Dir = filepath.Dir(string(module))
	// A release has no cgo, with which the stack of each thread would take 8 MiB of a test's ulimit -d.
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build castor: %w: %s", err, out)
	}
	return filepath.Join(cmd.Dir, output), nil
}

// anyDiskKeys keep the use of the real disk from deleting or refusing messages.
var anyDiskKeys = Keys{
	"diskMaxUsedSpaceRatio": "100", "diskSpaceCleanForciblyRatio": "100", "diskSpaceWarningLevelRatio": "100",
}

// Process is a server in a process of its own. Its files and its address survive restarts.
type Process struct {
	child.Process
	T               testing.TB
	Name, Dir, Addr string
	Port            int
	Conf            Keys     // Changes take effect at the next start.
	Env             []string // Besides HOME, which is Dir.
	Args            []string // They follow the name of the file.
	subcommand      string
	logStart        int // Where the output of the latest start begins.
}

// NewProcess prepares a server of any kind. If the test fails, its log is printed.
func NewProcess(t testing.TB, subcommand, name string, keys Keys) *Process {
	p := &Process{T: t, Dir: t.TempDir(), subcommand: subcommand}
	p.Name = name
	// A broker's fast port is 2 lower.
	p.Port = check.Must(freeport.Range(loopback, 4)) + 2
	p.Addr = fmt.Sprint(loopback, ":", p.Port)
	port := fmt.Sprint(p.Port)
	store := filepath.Join(p.Dir, "store")
	p.Conf = Merge(Keys{"bindAddress": loopback}, map[string]Keys{
		"namesrv":    {"listenPort": port},
		"controller": {"controllerDLegerGroup": "castor", "controllerDLegerSelfId": name, "controllerStorePath": store},
		"broker": Merge(brokerKeys, anyDiskKeys, Keys{
			"listenPort": port, "haListenPort": fmt.Sprint(p.Port + 1), "brokerIP1": loopback, "brokerIP2": loopback,
			"storePathRootDir": store,
		}),
	}[subcommand], keys)
	t.Cleanup(func() {
		if err := p.Stop(syscall.SIGKILL, timeout); err != nil {
			t.Error(err)
		}
		if strings.Contains(p.Log(), panics.Message) {
			t.Errorf("%s has panicked", name)
		}
		if text := p.Log(); t.Failed() {
			t.Logf("%s at %s:\n%s", name, p.Addr, text[max(0, len(text)-10_000):])
		}
	})
	return p
}

// Launch starts a binary, which a wrapper and its arguments may precede. It does not wait.
func (p *Process) Launch(command ...string) *Process {
	p.T.Helper()
	file := filepath.Join(p.Dir, "conf")
	check.NoError(p.T, child.WriteConfig(file, p.Conf))
	cmd := exec.Command(command[0], slices.Concat(command[1:], []string{p.subcommand, "-c", file}, p.Args)...)
	cmd.Env = append(p.Env, "HOME="+p.Dir)
	p.logStart = len(p.Log())
	started := make(chan error)
	go func() { // The child dies with its parent's thread, and brokers in this process end threads.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		started <- p.Start(p.Name, cmd, filepath.Join(p.Dir, "log"))
		<-p.T.Context().Done()
	}()
	check.NoError(p.T, <-started)
	return p
}

// End sends a signal and waits for the exit, which must be clean unless the signal is SIGKILL.
func (p *Process) End(signal syscall.Signal) {
	p.T.Helper()
	check.NoError(p.T, p.Stop(signal, timeout))
}

// Log returns the output of all starts.
func (p *Process) Log() string {
	text, _ := os.ReadFile(filepath.Join(p.Dir, "log")) // It is missing before the first start.
	return string(text)
}

// LatestLog returns the output since the latest start.
func (p *Process) LatestLog() string { return p.Log()[p.logStart:] }

// AwaitLog waits until the running process has printed a text so many times since its start.
func (p *Process) AwaitLog(text string, times int) {
	p.T.Helper()
	check.Within(p.T, timeout, p.Name+" logs "+text, func() bool {
		exit := p.CheckAlive()
		if strings.Count(p.LatestLog(), text) >= times {
			return true
		}
		check.NoError(p.T, exit)
		return false
	})
}

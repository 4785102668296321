package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// A small disk is a tmpfs that can be filled. The command mounts it in user and mount namespaces of
// its own, which need no privileges and end with their last process.

const (
	// namespaceVariable is set in the process that runs in those namespaces.
	namespaceVariable = "CASTOR_CHAOS_PRIVATE"
	// smallDiskBytes is enough for a minute of load.
	smallDiskBytes = 256 << 20
)

// smallDiskKeys make a broker create files often, notice a full disk soon and delete no messages.
var smallDiskKeys = map[string]string{
	"mappedFileSizeCommitLog":    "262144",
	"mappedFileSizeConsumeQueue": "20000",
	"maxHashSlotNum":             "20000",
	"maxIndexNum":                "40000",
	"cleanResourceInterval":      "200",
	"cleanFileForciblyEnable":    "false",
}

// rerunInNamespaces runs the command again in new namespaces, if the system permits them.
func rerunInNamespaces(ctx context.Context, args []string, network bool, out io.Writer) (started bool, err error) {
	cmd := exec.CommandContext(ctx, "/proc/self/exe", append([]string{"chaos"}, args...)...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Env = append(os.Environ(), namespaceVariable+"=1")
	cmd.Stdout = out
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = namespaceAttributes()
	if network {
		cmd.Env = append(cmd.Env, networkVariable+"=1")
		cmd.SysProcAttr = networkAttributes()
	}
	if err := cmd.Start(); err != nil {
		return false, err
	}
	return true, cmd.Wait()
}

func (p *process) mount() error {
	size := cmp.Or(p.diskBytes, smallDiskBytes)
	if err := errors.Join(os.MkdirAll(p.storeDir(), 0o755), mountTmpfs(p.storeDir(), size)); err != nil {
		return fmt.Errorf("mount a small disk: %w", err)
	}
	p.mounted = true
	return nil
}

// unmount replaces a small disk with an ordinary directory that has the same files.
func (p *process) unmount() error {
	if !p.mounted {
		return nil
	}
	p.mounted = false
	store := p.storeDir()
	kept := p.path("store.kept")
	return errors.Join(p.freeSpace(), os.CopyFS(kept, os.DirFS(store)),
		syscall.Unmount(store, 0), os.Remove(store), os.Rename(kept, store))
}

func (p *process) ballastPath() string { return filepath.Join(p.storeDir(), "ballast") }

// fill takes all free space of a small disk, to the last byte.
func (p *process) fill() error {
	f, err := os.OpenFile(p.ballastPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // The content is never read.
	for chunk := make([]byte, 1<<20); len(chunk) > 0; {
		if _, err := f.Write(chunk); errors.Is(err, syscall.ENOSPC) {
			chunk = chunk[:len(chunk)/2]
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (p *process) freeSpace() error { return os.RemoveAll(p.ballastPath()) }

func (p *process) restartFull() error { return errors.Join(p.kill(), p.fill(), p.start()) }

func fillDisk(target selector) injectFunc {
	return apply(target, (*process).fill, (*process).freeSpace)
}

func fillBrokerDisks(_ context.Context, c *cluster) (repairFunc, error) {
	return func() error { return forEach(c.brokers, (*process).freeSpace) }, forEach(c.brokers, (*process).fill)
}

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

// stallTime is the length of a stall that hits all brokers alike. None of them may exit in it.
const stallTime = 2 * time.Second

// stallBrokers applies a stall to all brokers, and ends it after stallTime.
func stallBrokers(begin, end func(*process) error) injectFunc {
	return func(ctx context.Context, c *cluster) (repairFunc, error) {
		err := forEach(c.brokers, begin)
		clock.Pause(ctx, stallTime)
		return noRepair, errors.Join(err, forEach(c.brokers, end))
	}
}

// diskIn returns an operation that puts a broker's disk into a mode.
func diskIn(mode diskMode) func(*process) error {
	return func(p *process) error { return p.setDisk(mode) }
}

// signalHost returns an operation that signals a broker and the processes that it has started, so that
// its watchdog stands still too, as on a host that does.
func signalHost(signal syscall.Signal) func(*process) error {
	return func(p *process) error {
		for _, pid := range family(p.OS.Pid) {
			if err := syscall.Kill(pid, signal); err != nil {
				return fmt.Errorf("signal process %d of %s: %w", pid, p.name, err)
			}
		}
		return nil
	}
}

// family returns a process and its descendants.
func family(pid int) []int {
	pids := []int{pid}
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // The pattern is valid.
	for _, list := range lists {
		text, _ := os.ReadFile(list) // The thread may have ended.
		for field := range strings.FieldsSeq(string(text)) {
			if child, err := strconv.Atoi(field); err == nil {
				pids = append(pids, family(child)...)
			}
		}
	}
	return pids
}

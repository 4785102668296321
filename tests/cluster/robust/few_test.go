package robust

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// fewest is the lowest limit of descriptors that is tried: Go's runtime itself does not start with less.
	fewest = 8
	// enough is a limit with which a broker without clients has all it needs.
	enough = 40
)

// TestFewDescriptors starts a broker with one descriptor more each time, so that each of those that it opens at its start is once the one that
// it cannot have. It waits then, says so, and can be stopped.
func TestFewDescriptors(t *testing.T) {
	t.Parallel()
	for files := fewest; files <= enough; files += size(1, 3) {
		if serves(t, files) {
			return
		}
	}
	t.Errorf("with %d descriptors the broker does not serve", enough)
}

// serves tells whether a broker serves with so many descriptors; if not, it must have said what it lacks.
func serves(t *testing.T, files int) bool {
	t.Helper()
	p, served := newProcess(t, files, map[string]string{"mappedFileSizeCommitLog": "1048576"}), false
	waits := func() bool {
		return regexp.MustCompile("keeps trying to start|accept failed").MatchString(p.server.Log())
	}
	p.launch()
	until(t, fmt.Sprintf("a broker with %d descriptors serves or waits", files), func() bool {
		check.NoError(t, p.server.CheckAlive())
		if strings.Contains(p.server.Log(), "broker started") && !waits() {
			_, err := p.CallWithin(time.Second, p.addr(), code.GetBrokerRuntimeInfo, nil, nil)
			served = err == nil
		}
		return served || waits()
	})
	p.stop(syscall.SIGTERM)
	return served && !waits()
}

package portkeeper

import (
	"syscall"
	"testing"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestPortsAllowFloatingAddresses(t *testing.T) {
	t.Parallel()
	ln := check.Must(NewPorts(Config{Keep: testTimeout}, zap.NewNop()).Listen("127.0.0.1:0"))
	defer ln.Close()
	check.Must(0, withFD(ln.(syscall.Conn), func(fd int) {
		on, _ := unix.GetsockoptInt(fd, unix.SOL_IP, unix.IP_TRANSPARENT)
		if err := unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_TRANSPARENT, 1); err != nil {
			t.Skipf("this needs CAP_NET_RAW: %v", err)
		}
		check.Equal(t, "IP_TRANSPARENT", on, 1)
	}))
}

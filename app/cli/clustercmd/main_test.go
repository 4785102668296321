package clustercmd

import (
	"os"
	"os/signal"
	"syscall"
	"testing"
)

// TestMain starts the runtime's goroutine for signals. If a command in virtual time were the first to
// need it, its channels would belong to that test, and the runtime would end the process.
func TestMain(m *testing.M) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	signal.Stop(signals)
	m.Run()

	// A write to a closed socket raises this signal. No command may have left a channel of virtual
	// time registered for it.
	signal.Notify(signals, syscall.SIGPIPE)
	if err := syscall.Kill(os.Getpid(), syscall.SIGPIPE); err != nil {
		panic(err)
	}
	<-signals
	signal.Stop(signals)
}

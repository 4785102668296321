package daemon

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/pidfile"
	"github.com/castor-mq/castor/internal/base/nearest"
)

// ShutdownSignal requests an orderly stop. Unlike SIGTERM, it does not kill a server that is
// already stopping.
const ShutdownSignal = syscall.SIGUSR1

// serverKinds are the arguments of Apache RocketMQ's mqshutdown.
var serverKinds = []string{"broker", "namesrv", "controller", "proxy", "brokerContainer"}

// ShutdownOperands is the syntax of the operand of RunShutdown.
var ShutdownOperands = strings.Join(serverKinds, "|")

// RunShutdown stops all of this user's servers of one kind, and waits for them.
func RunShutdown(ctx context.Context, args []string) error {
	fs := flag.NewFlagSet("mqshutdown", flag.ContinueOnError)
	wait := fs.Duration("wait", 90*time.Second, "how long to wait for the servers to end; 0 does not wait")
	operands, err := cli.ParseOperands(fs, args, ShutdownOperands)
	if err != nil {
		return err
	}
	kind := operands[0]
	if !slices.Contains(serverKinds, kind) {
		return fmt.Errorf("usage: mqshutdown %s%s", ShutdownOperands, nearest.Hint(kind, serverKinds))
	}
	servers, err := pidfile.Find(runDir(), kind)
	if len(servers) == 0 && err == nil {
		fmt.Printf("No mq%s running.\n", kind)
		return fmt.Errorf("no pid file in %s; use the server's user, HOME and CASTOR_RUN_DIR", runDir())
	}
	var stopping []*pidfile.Server
	for _, s := range servers {
		defer s.Close()
		fmt.Printf("The mq%s(%d) is running...\n", kind, s.PID)
		if signalErr := s.Signal(ShutdownSignal); signalErr != nil {
			err = errors.Join(err, fmt.Errorf("send the shutdown signal to process %d: %w", s.PID, signalErr))
			continue
		}
		fmt.Printf("Send shutdown request to mq%s(%d) OK\n", kind, s.PID)
		stopping = append(stopping, s)
	}
	if *wait == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, *wait)
	defer cancel()
	for _, s := range stopping {
		for s.Running() && ctx.Err() == nil {
			time.Sleep(20 * time.Millisecond)
		}
		if s.Running() {
			err = errors.Join(err, fmt.Errorf(
				"the wait for the shutdown has timed out: the server's process %d has not ended yet", s.PID))
		}
	}
	return err
}

package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/child"
	"github.com/castor-mq/castor/app/server/service"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
)

// The variables of a part's process.
const (
	// PartVariable holds its name, for its log.
	PartVariable = "CASTOR_PART"
	// ProbeVariable holds the name of the Unix socket for its probes and metrics.
	ProbeVariable = "CASTOR_PART_SOCKET"
)

const (
	// The pause before a restart doubles from minPause to maxPause while a part runs for less than maxPause.
	minPause = 500 * time.Millisecond
	maxPause = 8 * time.Second
	// stopTimeout is how long a part may take to stop, besides the time of a broker's port keeper.
	stopTimeout = 30 * time.Second
)

// part is one daemon of the host.
type part struct {
	name string
	// socket is where the part serves its probes, and its metrics if exports is set.
	socket  string
	client  *http.Client
	exports bool

	running     atomic.Bool
	serves      atomic.Bool           // The present process has said that it has started.
	hasServed   atomic.Bool           // Any process has.
	awaitsGroup atomic.Bool           // See awaitGroup.
	failure     atomic.Pointer[error] // Why the last process has ended by itself.
	restarts    atomic.Int64

	mu sync.Mutex
	// end stops the present process, which is then started again. It is nil before the first start.
	end context.CancelFunc
}

// restart stops the part's process in order, so that the next one has new settings.
func (p *part) restart() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.end != nil {
		p.end()
	}
}

// errMistake is in the error of a part that will not start until the operator acts.
var errMistake = errors.New("correct this host's setup")

// keepRunning runs a part until ctx ends, and starts it again whenever it exits. It fails if a
// mistake keeps the part from its first start. After that, a mistake does not end the host, because
// the quorum would then lose a controller together with a broker. A further host has no controller, and
// ends with a broker that cannot start, as after the retirement of its broker group.
func (s *Server) keepRunning(ctx context.Context, p *part) error {
	for pause := minPause; ctx.Err() == nil; {
		run, end := context.WithCancel(ctx)
		p.mu.Lock()
		p.end = end
		p.mu.Unlock()
		began := time.Now()
		err := s.runOnce(run, p)
		asked := run.Err() != nil
		end()
		if asked {
			continue
		}
		endsHost := s.file.isFurther() && p.name == Broker
		endsHost = endsHost || !p.hasServed.Load()
		if errors.Is(err, errMistake) && endsHost {
			return err
		}
		p.failure.Store(new(cmp.Or(err, errors.New(
			"this server's process has exited unexpectedly, though without an error; the host restarts it"))))
		if time.Since(began) > maxPause {
			pause = minPause
		}
		p.restarts.Add(1)
		s.log.Error("the "+p.name+" has exited unexpectedly, and starts again",
			zap.Duration("pause", pause), zap.Error(err))
		clock.Pause(ctx, pause)
		pause = min(2*pause, maxPause)
	}
	return nil
}

// runOnce runs one process of a part. The end of ctx stops it.
func (s *Server) runOnce(ctx context.Context, p *part) error {
	args, err := s.arguments(p.name)
	if err != nil && !service.Passes(err) {
		return fmt.Errorf("the %s cannot start: %w; %w", p.name, err, errMistake)
	} else if err != nil {
		return err
	}
	notices, err := service.Listen(func() {
		p.hasServed.Store(true)
		p.serves.Store(true)
	})
	if err != nil {
		return err
	}
	err = s.execute(ctx, p, args, service.SocketVariable+"="+notices.Name)
	cause := notices.Close()
	p.serves.Store(false)
	service.RemoveSocket(p.socket)
	exit, hasExited := errors.AsType[*exec.ExitError](err)
	switch {
	case !hasExited || cause == "":
		return err
	case exit.ExitCode() == service.MistakeCode:
		return fmt.Errorf("the %s cannot start: %s; %w", p.name, cause, errMistake)
	}
	return errors.New(cause)
}

// execute starts the process of a part with a further variable, and waits for its end.
func (s *Server) execute(ctx context.Context, p *part, args []string, variable string) error {
	cmd := exec.CommandContext(ctx, s.opts.Program, args...)
	cmd.Args[0] = "castor"
	cmd.Dir = s.file.dir
	cmd.Env = slices.Concat(os.Environ(), s.environment(p), []string{variable})
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = child.Attributes()
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = stopTimeout + time.Duration(s.broker.PortKeeperMillis)*time.Millisecond
	if err := cmd.Start(); err != nil {
		return err
	}
	p.running.Store(true)
	defer p.running.Store(false)
	return cmd.Wait()
}

// arguments writes the file of a part, and returns its command line.
func (s *Server) arguments(name string) ([]string, error) {
	args := []string{name}
	if name == Broker {
		args[0] = cmp.Or(s.opts.BrokerCommand, name)
	}
	hosts := s.knownHosts()
	if name == Console {
		flags := s.file.keys(Console, hosts)
		for _, flag := range slices.Sorted(maps.Keys(flags)) {
			args = append(args, "-"+flag+"="+flags[flag])
		}
		return args, nil
	}
	if name == Proxy {
		s.proxyHosts.Store(&hosts)
	}
	if name == Controller && s.forgetsQuorum.Swap(false) {
		if err := s.file.ForgetQuorum(); err != nil {
			return nil, fmt.Errorf("remove the log of the former quorum: %w", err)
		}
	}
	kept, err := s.file.writeConfig(name, hosts)
	if err != nil {
		return nil, fmt.Errorf("write the configuration file of the %s: %w", name, err)
	}
	if len(kept) > 0 {
		s.log.Info("settings that were changed at run time override the host's file until they are edited there",
			zap.String("file", s.file.configPath(name)), zap.Strings("keys", kept))
	}
	return slices.Concat(args, []string{"-c", s.file.configPath(name)}, s.opts.LogFlags), nil
}

// environment returns the variables of a part. They hold what changes with each start, so that its file does not.
func (s *Server) environment(p *part) []string {
	env := []string{PartVariable + "=" + p.name, "CASTOR_RUN_DIR=off"}
	if p.name == Console {
		return append(env, cli.ProfileVariable+"="+s.file.profilePath(), "NAMESRV_ADDR=")
	}
	if p.name == Broker && exists(s.file.keyPath()) {
		env = append(env, conf.KeyVariable+"="+s.file.keyPath())
	}
	// These settings turn the part's endpoint on. They name the port of the server's own.
	port := strconv.Itoa(s.file.MetricsPort)
	return append(env, ProbeVariable+"="+p.socket,
		conf.Variable("metricsPromExporterPort")+"="+port, conf.Variable("healthPort")+"="+port)
}

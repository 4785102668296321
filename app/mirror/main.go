package mirror

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/printable"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/header"
)

// Main runs castor mirror. Tables go to stdout and the log to stderr.
func Main(ctx context.Context, args []string, lookupEnv func(string) (string, bool), stdout, stderr io.Writer) error {
	o, err := parseOptions(args)
	if err == nil && o.rewind && !o.dryRun && !o.yes {
		err = cli.Env{Stdin: os.Stdin, Stdout: stdout, Stderr: stderr}.Confirm(ctx, func() string {
			return "The groups lose the progress that they have made at the target, and receive those messages again."
		})
	}
	if err != nil {
		return err
	}
	from, err := remote.OpenTool(sideEnv("MIRROR_FROM_", lookupEnv), nil, o.from...)
	if err != nil {
		return fmt.Errorf("set up the client of the source: %w", err)
	}
	defer from.Close()
	to, err := remote.OpenTool(sideEnv("MIRROR_TO_", lookupEnv), nil, o.to...)
	if err != nil {
		return fmt.Errorf("set up the client of the target: %w", err)
	}
	defer to.Close()
	defer from.FollowFiles()()
	defer to.FollowFiles()()
	from.Conns.UseEncoding(header.Binary) // JSON cannot carry properties that are not UTF-8.
	to.Conns.UseEncoding(header.Binary)
	m, err := connect(ctx, o, from.Config, to.Config, newLogger(stderr))
	switch {
	case ctx.Err() != nil && o.command == commandCopy:
		return nil
	case err != nil:
		return err
	case o.command == commandStatus:
		return m.printStatus(ctx, stdout)
	case o.command == commandOffsets:
		return m.moveGroups(ctx, stdout)
	}
	group := lifecycle.New(ctx)
	if o.metricsAddr != "" {
		endpoint, err := m.openMetrics()
		if err != nil {
			return fmt.Errorf("listen on the address of -metrics: %w", err)
		}
		defer endpoint.Close()
		group.Go("metrics", endpoint.Run)
	}
	m.run(group.Context())
	return group.Stop()
}

// sideEnv returns an environment in which a prefixed variable, even if empty, hides the plain one.
func sideEnv(prefix string, lookupEnv func(string) (string, bool)) func(string) string {
	return func(name string) string {
		value, ok := lookupEnv(prefix + name)
		if !ok {
			value, _ = lookupEnv(name)
		}
		return value
	}
}

// newLogger samples repeated lines, because a lost broker fails thousands of queues at once.
func newLogger(w io.Writer) *zap.Logger {
	const firstPerSecond, thereafter = 50, 100
	encoder := zapcore.NewConsoleEncoder(zap.NewDevelopmentEncoderConfig())
	core := zapcore.NewCore(encoder, zapcore.Lock(zapcore.AddSync(printable.Writer{W: w})), zap.InfoLevel)
	return zap.New(zapcore.NewSamplerWithOptions(core, time.Second, firstPerSecond, thereafter))
}

package storecmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync/atomic"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/serverlog"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/owner"
)

// AcceptLoss opens a store that has refused to start, and rebuilds what its log still allows.
func AcceptLoss(_ context.Context, args []string) (err error) {
	fs := flag.NewFlagSet("castor store accept-loss", flag.ContinueOnError)
	file := fs.String("c", "", "the broker's properties file")
	cli.Long(fs, "c", "config")
	if err := cli.Parse(fs, args); err != nil {
		return err
	}
	if *file == "" {
		return errors.New("name the broker's properties file with -c")
	}
	_, cfg, err := LoadConfig(*file, "")
	if err != nil {
		return err
	}
	if _, err := os.Stat(cfg.CommitLogDir); err != nil { // Opening would create a store.
		return fmt.Errorf("the broker has no store: %w", err)
	}
	log, err := serverlog.New(os.Stdout, "warn", false)
	if err != nil {
		return err
	}
	var lost atomic.Bool
	noteLoss := zap.Hooks(func(e zapcore.Entry) error {
		if e.Level >= zap.ErrorLevel {
			lost.Store(true)
		}
		return nil
	})
	cfg.AcceptLoss = true
	logDirs, _ := cfg.LogDirs()
	giveBack := owner.Keep(append([]string{cfg.Root}, logDirs...)...)
	defer func() { err = errors.Join(err, giveBack()) }()
	st, err := store.Open(cfg, vfs.OS{}, clock.Real{}, log.WithOptions(noteLoss))
	if err != nil {
		return err
	}
	if err := st.Close(); err != nil {
		return err
	}
	if !lost.Load() {
		fmt.Println("nothing had to be given up; the broker can start")
		return nil
	}
	fmt.Println("those files now hold what the remaining log says; the broker can start")
	return nil
}

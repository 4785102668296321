package devcmd

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/dev/sandbox"
)

// Ready is the line that castor dev -single prints. Programs read it, so its fields stay.
type Ready struct {
	NameServer string `json:"nameServer"`
	Endpoint   string `json:"endpoint"`
	Broker     string `json:"broker"`
	Dir        string `json:"dir"`
	Log        string `json:"log"`
	PID        int    `json:"pid"`
}

func (f *devFlags) registerSingle(fs *flag.FlagSet) {
	appendTo := func(list *[]string) func(string) error {
		return func(value string) error {
			*list = append(*list, value)
			return nil
		}
	}
	fs.BoolVar(&f.single, "single", false,
		"run one broker and print a line of JSON when it is ready; takes free ports unless others are given")
	fs.StringVar(&f.Listen, "listen", "127.0.0.1", "with -single, the IP `address` to bind")
	fs.StringVar(&f.Advertise, "advertise", "",
		"with -single, the `host` at which clients reach it, if that is not the address of -listen")
	cli.ListFlag(fs, "topic", "with -single, create the topic `NAME[:TYPE[:QUEUES]]`", appendTo(&f.Topics))
	cli.ListFlag(fs, "ordered-group",
		"with -single, create an orderly consumer group of this `name`", appendTo(&f.OrderedGroups))
	cli.MapFlag(fs, "set", "with -single, a `key=value` of the broker or the proxy", func(text string) error {
		key, value, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("want key=value, as -set takes one setting of the broker or the proxy")
		}
		f.Keys[key] = value
		return nil
	})
	fs.BoolVar(&f.watchStdin, "watch-stdin", false, "with -single, stop when standard input closes")
}

// runDevSingle serves one broker until ctx ends, or standard input if that is watched.
func runDevSingle(ctx context.Context, f *devFlags) (err error) {
	signal.Ignore(syscall.SIGPIPE) // The files must also be removed if the reader of the line has ended.
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if f.watchStdin {
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin) // An error ends the input too.
			stop()
		}()
	}
	f.Dir, err = filepath.Abs(f.Dir)
	if err != nil {
		return err
	}
	s, err := sandbox.Start(ctx, f.Options)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%w; stop that server, or change -namesrv-port, -port or -proxy-port", err)
	case errors.Is(err, context.Canceled) && ctx.Err() != nil: // It was told to stop.
		return nil
	case err != nil:
		return err
	}
	err = json.NewEncoder(os.Stdout).Encode(Ready{
		NameServer: s.NameServer, Endpoint: s.Endpoint, Broker: s.Broker,
		Dir: f.Dir, Log: filepath.Join(f.Dir, sandbox.LogFile), PID: os.Getpid(),
	})
	if err == nil {
		select {
		case <-ctx.Done():
		case <-s.Failed():
		}
	} else if errors.Is(err, syscall.EPIPE) { // Nobody is left to use the broker.
		err = nil
	}
	return errors.Join(err, s.Stop())
}

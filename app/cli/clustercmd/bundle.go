package clustercmd

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/telemetry/diagnostics"
	"github.com/castor-mq/castor/remoting/code"
)

// bundle is an archive that is being written. Its methods are safe for concurrent use.
type bundle struct {
	client  *adminclient.Client
	cpuTime time.Duration
	root    string // The folder in the archive.

	mu      sync.Mutex
	archive *tar.Writer
	files   int
	missing map[absence][]string // The names of files, or of the folders of servers.
	err     error                // The first failure to write.
}

// absence is a reason for which files of a folder are missing.
type absence struct{ folder, reason string }

// server is a server of a bundle.
type server struct {
	folder, addr string
	config       func(ctx context.Context, addr string) (map[string]string, error)
	broker       bool
	master       bool
}

func defineBundle(flags *flag.FlagSet) func(context.Context, *tool) error {
	o := statusFlags(flags)
	output := flags.String("o", "", "a new `file`, or - for standard output (default castor-bundle-TIME.tar.gz)")
	cli.Long(flags, "o", "output")
	cpuTime := flags.Duration("cpu", 5*time.Second, "duration of the processor profiles; 0 leaves them out")
	return func(ctx context.Context, t *tool) error {
		if *cpuTime < 0 || *cpuTime > diagnostics.MaxCPUTime {
			return fmt.Errorf("-cpu must be between 0 and %v", diagnostics.MaxCPUTime)
		}
		b := &bundle{
			client: t.client, cpuTime: *cpuTime, root: "castor-bundle-" + time.Now().UTC().Format("20060102T150405Z"),
			missing: map[absence][]string{},
		}
		if *output == "-" {
			if cli.IsTerminal(t.Stdout) {
				return errors.New("-o - writes an archive, but standard output is a terminal")
			}
			return b.write(ctx, t, *o, t.Stdout)
		}
		f, err := os.OpenFile(cmp.Or(*output, b.root+".tar.gz"), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		switch err = cmp.Or(b.write(ctx, t, *o, f), f.Close()); {
		case errors.Is(err, errNoAnswer):
			return fmt.Errorf("%s: %w", f.Name(), err)
		case err != nil:
			return errors.Join(err, os.Remove(f.Name()))
		}
		return t.Print(fmt.Sprintf("Wrote %s, with %s.\n", f.Name(), count(b.files, "file")))
	}
}

var errNoAnswer = errors.New("no server has answered, so the support bundle has only the output of castor status")

// write writes the archive, and tells what it lacks.
func (b *bundle) write(ctx context.Context, t *tool, o status.Options, w io.Writer) error {
	s, err := status.Read(ctx, t.client, o)
	if err != nil {
		return err
	}
	compressed := gzip.NewWriter(w)
	b.archive = tar.NewWriter(compressed)
	answered := b.collect(ctx, s)
	if err := cmp.Or(ctx.Err(), b.err, b.archive.Close(), compressed.Close()); err != nil {
		return err
	}
	if len(b.missing) > 0 {
		t.Remarkf("Not collected:")
		for _, line := range b.missingLines() {
			t.Remarkf("  %s", line)
		}
	}
	if !answered {
		return errNoAnswer
	}
	return nil
}

// collect fills the archive, and reports whether any server has contributed to it.
func (b *bundle) collect(ctx context.Context, s *status.Status) bool {
	text, err := indentedJSON(s)
	b.add("status.json", []byte(text), err)
	b.add("status.txt", []byte(statusText(s)), nil)
	own := b.files
	cluster.Parallel(b.serversOf(s), func(_ int, s server) { b.collectServer(ctx, s) })
	answered := b.files > own
	const proxies = "Proxies, consoles and mirrors take no requests for their logs or configuration."
	b.add("missing.txt", []byte(strings.Join(append(b.missingLines(), proxies), "\n")+"\n"), nil)
	return answered
}

func (b *bundle) missingLines() (lines []string) {
	for a, files := range b.missing {
		lines = append(lines, fmt.Sprintf("%s%s: %s", a.folder, strings.Join(files, ", "), a.reason))
	}
	slices.Sort(lines)
	return lines
}

var unsafeInPath = regexp.MustCompile(`[^\w.-]+`)

// serversOf lists all servers of a status. One that counts as absent may still answer.
func (b *bundle) serversOf(s *status.Status) (list []server) {
	add := func(kind string, s server) {
		s.folder = unsafeInPath.ReplaceAllString(string(redact([]byte(kind)))+"-"+s.addr, "_")
		if !slices.ContainsFunc(list, func(other server) bool { return other.folder == s.folder }) {
			list = append(list, s)
		}
	}
	for _, n := range s.NameServers {
		add("namesrv", server{addr: n.Addr, config: b.client.NameServerConfig})
	}
	for _, q := range s.Quorums {
		for _, m := range q.Members {
			add("controller", server{addr: m.Addr, config: b.client.ControllerConfig})
		}
	}
	for _, g := range s.Groups {
		for _, r := range g.Replicas {
			if !r.Stale {
				add("broker-"+strings.TrimPrefix(g.Name, "broker-"),
					server{addr: r.Addr, config: b.client.BrokerConfig, broker: true, master: r.Master})
			}
		}
	}
	return list
}

func (b *bundle) collectServer(ctx context.Context, s server) {
	addJSON := func(name string, v any, err error) {
		var text []byte
		if err == nil {
			text = fastjson.Encoder{Pretty: true}.Marshal(v)
		}
		b.add(path.Join(s.folder, name), text, err)
	}
	config, err := s.config(ctx, s.addr)
	rc := adminclient.Code(err)
	meansDown := rc == 0 || rc == code.ServiceNotAvailable
	if err != nil && meansDown {
		b.add(s.folder, nil, err)
		return
	}
	b.add(path.Join(s.folder, "config.properties"), configText(config), err)
	if s.broker {
		runtime, err := b.client.BrokerStatus(ctx, s.addr)
		addJSON("runtime.json", runtime.Table, err)
	}
	if s.master {
		topics, err := b.client.UserTopics(ctx, s.addr, true)
		addJSON("topics.json", topics, err)
		groups, err := b.client.UserGroups(ctx, s.addr)
		addJSON("groups.json", groups, err)
	}
	for _, item := range []struct{ name, file string }{
		{diagnostics.ItemLog, "log.txt"}, {diagnostics.ItemGoroutines, "goroutines.txt"},
		{diagnostics.ItemHeap, "heap.pprof"}, {diagnostics.ItemCPU, "cpu.pprof"},
	} {
		if item.name == diagnostics.ItemCPU && b.cpuTime == 0 {
			continue
		}
		data, err := b.client.Diagnostics(ctx, s.addr, item.name, b.cpuTime)
		if adminclient.Code(err) == code.RequestCodeNotSupported {
			err = errors.New("no diagnostics: the server is Apache RocketMQ or an earlier release of Castor")
		}
		b.add(path.Join(s.folder, item.file), data, err)
	}
}

// add writes a file, or notes it as missing if err is not nil. It redacts all but the profiles.
func (b *bundle) add(name string, data []byte, err error) {
	if path.Ext(name) != ".pprof" {
		data = redact(data)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil {
		if refusal, ok := errors.AsType[*adminclient.ResponseError](err); ok { // The folder names the server.
			err = &adminclient.ResponseError{Code: refusal.Code, Remark: refusal.Remark}
		}
		folder, file := path.Split(name)
		a := absence{folder, strings.Join(strings.Fields(err.Error()), " ")}
		b.missing[a] = append(b.missing[a], file)
		return
	}
	now := time.Now().Truncate(time.Second) // The archive would round it, possibly into the future.
	h := &tar.Header{Name: path.Join(b.root, name), Mode: 0o600, Size: int64(len(data)), ModTime: now}
	if err = b.archive.WriteHeader(h); err == nil {
		_, err = b.archive.Write(data)
	}
	b.files = b.files + 1
	b.err = cmp.Or(b.err, err)
}

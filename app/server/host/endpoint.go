package host

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/telemetry"
)

const (
	// probeTimeout bounds a question to a part. It is below the interval of keepalived's check.
	probeTimeout = 800 * time.Millisecond
	// answerTimeout bounds the wait for the first byte of a part's metrics, so that a hung part spoils no scrape.
	answerTimeout = 3 * time.Second
	scrapeTimeout = 30 * time.Second
	// maxScrapes is the number of concurrent scrapes that a daemon serves.
	maxScrapes     = 4
	maxReasonBytes = 1 << 10
)

var (
	upFamily = telemetry.Family{
		Name: "rocketmq_go_part_up", Type: telemetry.Gauge, Labels: []string{partLabel},
		Help: "Whether a part of the host runs and has answered this scrape.",
	}
	restartsFamily = telemetry.Family{
		Name: "rocketmq_go_part_restarts_total", Type: telemetry.Counter, Labels: []string{partLabel},
		Help: "Times that a part has ended by itself.",
	}
)

// Families lists the server's own metrics.
func Families() []telemetry.Family { return []telemetry.Family{upFamily, restartsFamily} }

// socketClient returns the client of a part's socket. It spares the part the compression.
func socketClient(name string) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", name) //nolint:forbidigo // This is no remoting.
	}
	return &http.Client{
		Transport: &http.Transport{DialContext: dial, DisableCompression: true, ResponseHeaderTimeout: answerTimeout},
	}
}

// get returns the body of a part's successful answer.
func (p *part) get(ctx context.Context, path string) (io.ReadCloser, error) {
	if !p.running.Load() {
		return nil, errors.New("not running, so this part of castor server fails its health check")
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.name+path, nil)
	if err != nil {
		return nil, err
	}
	answer, err := p.client.Do(request)
	if err != nil {
		return nil, errors.New("no answer to a health or metrics request, so this part of castor server counts as down")
	}
	if answer.StatusCode == http.StatusOK {
		return answer.Body, nil
	}
	reason, _ := io.ReadAll(io.LimitReader(answer.Body, maxReasonBytes))
	_ = answer.Body.Close()
	return nil, errors.New(strings.TrimSpace(string(reason)))
}

func (p *part) probe(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	body, err := p.get(ctx, path)
	if err != nil {
		return fmt.Errorf("%s: %w", p.name, err)
	}
	_, _ = io.Copy(io.Discard, body) // The connection is then used again.
	return body.Close()
}

// ready returns the reasons why the host should get no clients. It does not ask the controller,
// which clients do not need, and which is unready during each of the quorum's elections.
func (s *Server) ready(ctx context.Context) error {
	if s.stopping.Load() {
		return errors.New("not ready: stopping")
	}
	names := slices.DeleteFunc([]string{Namesrv, Broker, Proxy}, func(name string) bool { return s.part(name) == nil })
	errs := make([]error, len(names))
	var probes sync.WaitGroup
	for i, name := range names {
		probes.Go(func() { errs[i] = s.part(name).probe(ctx, "/readyz") })
	}
	probes.Wait()
	return errors.Join(errs...)
}

// reload returns an error unless all parts use their present certificates, secrets and keys. The console has no
// socket to ask, and follows its files within a second.
func (s *Server) reload(ctx context.Context) error {
	s.reloads.Add(1)
	errs := []error{s.updateProfile()}
	for _, p := range s.parts {
		if p.name != Console {
			errs = append(errs, p.probe(ctx, telemetry.ReloadPath))
		}
	}
	return errors.Join(errs...)
}

// isLocal reports whether a request comes from this machine.
func isLocal(r *http.Request) bool {
	own, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	if own == nil || err != nil {
		return false
	}
	return from.Addr().IsLoopback() || own.IP.Equal(from.Addr().AsSlice())
}

func (s *Server) serveEndpoint(ctx context.Context, listener net.Listener) error {
	live := func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok\n") }
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", live)
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if err := s.ready(r.Context()); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		live(w, r)
	})
	mux.HandleFunc("GET "+telemetry.ReloadPath, func(w http.ResponseWriter, r *http.Request) {
		if !isLocal(r) {
			http.NotFound(w, r)
		} else if err := s.reload(r.Context()); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		} else {
			live(w, r)
		}
	})
	scrapes := make(chan struct{}, maxScrapes)
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		select {
		case scrapes <- struct{}{}:
			defer func() { <-scrapes }()
			s.serveMetrics(w, r)
		default:
			http.Error(w, "too many concurrent scrapes", http.StatusServiceUnavailable)
		}
	})
	server := &http.Server{
		Handler: mux, ErrorLog: zap.NewStdLog(s.log),
		ReadTimeout: answerTimeout, WriteTimeout: scrapeTimeout, IdleTimeout: time.Minute,
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		s.log.Error("the HTTP listener has failed; metrics and health probes are unavailable", zap.Error(err))
	}
	return nil
}

// serveMetrics answers with the metrics of all parts. Only the broker's can be large, and those are not kept in memory.
func (s *Server) serveMetrics(w http.ResponseWriter, r *http.Request) {
	path := "/metrics"
	if compat := r.URL.Query().Get("compat"); compat == "exporter" {
		path += "?compat=exporter"
	} else if compat != "" {
		http.Error(w, "the only value of compat is exporter", http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), scrapeTimeout)
	defer cancel()
	bodies, up := s.openMetrics(ctx, path)
	var joined exposition
	var largest io.Reader = strings.NewReader("")
	var err error
	for i, p := range s.parts {
		joined.add(upFamily, p.name, up[i])
		joined.add(restartsFamily, p.name, p.restarts.Load())
		switch {
		case bodies[i] == nil:
			continue
		case p.name == Broker:
			largest = bodies[i]
		default:
			err = errors.Join(err, joined.read(p.name, bodies[i]))
		}
		defer bodies[i].Close() //nolint:errcheck // It was only read.
	}
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	out := bufio.NewWriter(w)
	if err = errors.Join(err, joined.writeWith(out, Broker, largest), out.Flush()); err != nil {
		s.log.Warn("a scrape of the metrics was not completed; its response is aborted", zap.Error(err))
		panic(http.ErrAbortHandler) // The client must not take partial metrics for all of them.
	}
}

// openMetrics asks all parts at once. A part without a body may still be up, if it exports no metrics here.
func (s *Server) openMetrics(ctx context.Context, path string) (bodies []io.ReadCloser, up []int64) {
	bodies = make([]io.ReadCloser, len(s.parts))
	up = make([]int64, len(s.parts))
	var calls sync.WaitGroup
	for i, p := range s.parts {
		calls.Go(func() {
			var err error
			switch {
			case p.name == Console:
			case p.exports:
				bodies[i], err = p.get(ctx, path)
			default:
				err = p.probe(ctx, "/livez")
			}
			if err == nil && p.running.Load() {
				up[i] = 1
			}
		})
	}
	calls.Wait()
	return bodies, up
}

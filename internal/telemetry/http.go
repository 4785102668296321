package telemetry

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"go.uber.org/zap"
)

const (
	maxScrapes      = 4 // Further concurrent scrapes are refused.
	maxHeaderBytes  = 16 << 10
	writeBufferSize = 128 << 10
	readTimeout     = 5 * time.Second
	writeTimeout    = 30 * time.Second
	idleTimeout     = time.Minute
)

// Socket is the name of a Unix socket on which the process's endpoint listens in place of its port.
// A part of castor server sets it before Open, because only the server asks it.
var Socket string

// ReloadPath calls Source.Reload. It is served only on Socket.
const ReloadPath = "/reload"

func (e *Endpoint) listen() (err error) {
	keys := e.opts.Keys
	if keys.MetricsExporterType == "PROM" {
		mux := e.probes()
		mux.HandleFunc("GET /metrics", e.serveMetrics)
		host := cmp.Or(keys.MetricsPromExporterHost, e.opts.BindAddress)
		e.metricsAddr, err = e.serve(host, keys.MetricsPromExporterPort, mux)
		if err != nil {
			return fmt.Errorf("listen on metricsPromExporterPort: %w", err)
		}
		if Socket == "" {
			e.opts.Log.Info("metrics are served", zap.String("url", "http://"+e.metricsAddr.String()+"/metrics"))
		}
		if keys.HealthPort == keys.MetricsPromExporterPort {
			return nil
		}
	}
	if keys.HealthPort != 0 {
		if _, err := e.serve(e.opts.BindAddress, keys.HealthPort, e.probes()); err != nil {
			return fmt.Errorf("listen on healthPort: %w", err)
		}
	}
	return nil
}

func (e *Endpoint) bind(addr string) (net.Listener, error) {
	if Socket != "" {
		return net.Listen("unix", Socket)
	}
	if e.opts.Net != nil {
		return e.opts.Net.Listen(addr)
	}
	return net.Listen("tcp", addr)
}

func (e *Endpoint) serve(host string, port int32, handler http.Handler) (net.Addr, error) {
	listener, err := e.bind(net.JoinHostPort(strings.Trim(host, "[]"), strconv.Itoa(int(port))))
	if err != nil {
		return nil, err
	}
	server := &http.Server{
		Handler: handler, MaxHeaderBytes: maxHeaderBytes, ErrorLog: zap.NewStdLog(e.opts.Log),
		ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout,
	}
	e.servers.Go("http", func(ctx context.Context) error {
		context.AfterFunc(ctx, func() { _ = server.Close() })
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			e.opts.Log.Error("the HTTP listener has failed; metrics or health probes are unavailable", zap.Error(err))
		}
		return nil
	})
	return listener.Addr(), nil
}

func (e *Endpoint) probes() *http.ServeMux {
	live := func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok\n") }
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", live)
	mux.HandleFunc("GET /-/healthy", live) // The path of Apache RocketMQ.
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if err := e.Ready(); err != nil {
			http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		live(w, r)
	})
	if Socket != "" {
		mux.HandleFunc("GET "+ReloadPath, func(w http.ResponseWriter, r *http.Request) {
			if err := e.reload(); err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
				return
			}
			live(w, r)
		})
	}
	return mux
}

func (e *Endpoint) serveMetrics(w http.ResponseWriter, r *http.Request) {
	compat := r.URL.Query().Get("compat")
	if compat != "" && compat != "exporter" {
		http.Error(w, "the only value of compat is exporter", http.StatusBadRequest)
		return
	}
	idle := r.URL.Query().Get("idle")
	if idle != "" && idle != "omit" {
		http.Error(w, "the only value of idle is omit", http.StatusBadRequest)
		return
	}
	if e.attached.Err() != nil {
		http.Error(w, errStopping.Error(), http.StatusServiceUnavailable)
		return
	}
	select {
	case e.scrapes <- struct{}{}:
		defer func() { <-e.scrapes }()
	default:
		http.Error(w, "too many concurrent scrapes", http.StatusServiceUnavailable)
		return
	}
	// A client that does not read must not delay the daemon's stop.
	control := http.NewResponseController(w)
	defer context.AfterFunc(e.attached, func() { _ = control.SetWriteDeadline(time.Now()) })()
	if err := e.writeMetrics(w, r.Header, &Export{ExporterNames: compat != "", OmitsIdle: idle != ""}); err != nil {
		e.opts.Log.Warn("a scrape of the metrics was not completed; its response is aborted", zap.Error(err))
		panic(http.ErrAbortHandler) // The client must not take a part for the whole.
	}
}

func (e *Endpoint) writeMetrics(w http.ResponseWriter, request http.Header, x *Export) (err error) {
	format := expfmt.NewFormat(expfmt.TypeTextPlain)
	openMetrics := strings.Contains(request.Get("Accept"), expfmt.OpenMetricsType)
	if openMetrics {
		format = expfmt.NewFormat(expfmt.TypeOpenMetrics)
	}
	w.Header().Set("Content-Type", string(format))
	var out io.Writer = w
	if acceptsGzip(request.Get("Accept-Encoding")) {
		w.Header().Set("Content-Encoding", "gzip")
		compressor, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // The level is valid.
		defer func() { err = cmp.Or(err, compressor.Close()) }()
		out = compressor
	}
	text := textEncoder{out: bufio.NewWriterSize(out, writeBufferSize), openMetrics: openMetrics}
	x.write = text.encode
	if err := e.export(x); err != nil {
		return err
	}
	if openMetrics {
		_, _ = expfmt.FinalizeOpenMetrics(text.out) // Flush reports the error.
	}
	return text.out.Flush()
}

func acceptsGzip(header string) bool {
	for item := range strings.SplitSeq(strings.ReplaceAll(header, " ", ""), ",") {
		if coding, weight, weighted := strings.Cut(item, ";q="); coding == "gzip" {
			return !weighted || strings.Trim(weight, "0.") != ""
		}
	}
	return false
}

// textEncoder joins batches into one text exposition.
type textEncoder struct {
	out         *bufio.Writer
	openMetrics bool
	family      string // The name of the previous batch.
	buffer      bytes.Buffer
	samples     []byte
}

func (t *textEncoder) encode(batch *dto.MetricFamily) (err error) {
	if batch.GetName() == t.family {
		var ok bool
		t.samples, ok = appendSamples(t.samples[:0], batch, t.openMetrics)
		if ok {
			_, err = t.out.Write(t.samples)
			return err
		}
	}
	t.buffer.Reset()
	if t.openMetrics {
		_, err = expfmt.MetricFamilyToOpenMetrics(&t.buffer, batch)
	} else {
		_, err = expfmt.MetricFamilyToText(&t.buffer, batch)
	}
	if err != nil {
		return err
	}
	text := t.buffer.Bytes()
	for batch.GetName() == t.family && bytes.HasPrefix(text, []byte("#")) { // A family has one header.
		_, text, _ = bytes.Cut(text, []byte("\n"))
	}
	t.family = batch.GetName()
	_, err = t.out.Write(text)
	return err
}

package status

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/castor-mq/castor/app/admin/status/internal/grpcprobe"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestWhatIsReportedAlreadyIsNotProbed(t *testing.T) {
	proxy := func(ageMs int64, notReady string) func(*watched) {
		return func(w *watched) {
			w.info["b1"]["sendRefusal"], w.down = "full", []string{"p:1"}
			w.hears("b1", adminext.ProcessReport{
				Kind: "proxy", Instance: "name:1", AgeMs: ageMs,
				Proxy: &adminext.Proxy{IP: "p", Listen: ":1", NotReady: notReady},
			})
		}
	}
	for _, c := range []struct {
		change func(*watched)
		want   string
	}{
		{func(*watched) {}, "[g was not probed: its master is Castor 7, which takes no probes]"},
		{func(w *watched) { w.down = []string{"b1"} }, "[]"},
		{func(w *watched) { w.config, w.down = w.config+"groupAddress=lb\n", []string{"lb"} }, "[]"},
		{proxy(61_000, ""), "[]"},
		{proxy(0, "why"), "[]"},
		{proxy(0, ""), "[the proxy name:1 was not probed: it cannot be reached from here]"},
	} {
		w := newWatched()
		c.change(w)
		s := check.Must(Read(t.Context(), newClient(w, "ns"), Options{Prober: new(Prober)}))
		check.Equal(t, "not probed", fmt.Sprint(s.NotProbed), c.want)
		check.Equal(t, "the problems", fmt.Sprint(s.Problems), fmt.Sprint(w.status(t).Problems))
	}
}

func TestAnswersOfAProxyOverGRPC(t *testing.T) {
	withStatus := func(code uint64) []byte {
		status := protowire.AppendVarint([]byte{1 << 3}, code)
		response := protowire.AppendBytes([]byte{1<<3 | 2}, status)
		return append([]byte{0, 0, 0, 0, byte(len(response))}, response...)
	}
	for want, response := range map[string][]byte{
		"fault: a probe over gRPC failed: the proxy has not delivered the probe": withStatus(20000),
		"fault: a probe over gRPC failed: (50001)":                               withStatus(50001),
		"fault: a probe over gRPC failed: the call has ended":                    {0, 255, 255, 255, 255, 1},
		"unknown: gRPC refuses this tool":                                        withStatus(40100),
	} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write(response)
		}))
		server.Config.Protocols = new(http.Protocols)
		server.Config.Protocols.SetUnencryptedHTTP2(true)
		server.Start()
		conn := grpcprobe.Open(server.Listener.Addr().String(), nil, auth.Credentials{})
		read := func(ctx context.Context) error { return conn.Read(ctx, "g", 0) }
		o := callGRPC(t.Context(), certificateReport{}, read)
		got := "unknown: " + o.notProbed.Text
		if o.isFault() {
			got = "fault: " + o.notRead.Text
		}
		check.Equal(t, got+" begins with "+want, strings.HasPrefix(got, want), true)
		conn.Close()
		server.Close()
	}
}

func TestProxyIsNotBlamedForTheCertificatesOfTheTool(t *testing.T) {
	closed := func(context.Context) error { return errors.New("closed") }
	isFault := func(h cluster.Handshake) bool {
		return callGRPC(t.Context(), certificateReport{Handshake: h}, closed).isFault()
	}
	check.Equal(t, "a port that is dead", isFault(cluster.Handshake{}), true)
	check.Equal(t, "one that wants a certificate", isFault(cluster.Handshake{AsksForCertificate: true}), false)
	check.Equal(t, "an untrusted one", isFault(cluster.Handshake{Untrusted: x509.UnknownAuthorityError{}}), false)
}

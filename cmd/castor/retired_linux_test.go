package main

import (
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestRetiredBrokerWaitsToBeRemovedIfAsked(t *testing.T) {
	c := install(t)
	const refusal = "the broker group of this store has been retired"
	c.run("mkdir store && echo a >store/castor.retired", 0, "")
	const broker = " ROCKETMQ_BIND_ADDRESS=HOST ./castor broker"
	c.run(broker, 1, refusal)
	c.run("CASTOR_WHEN_RETIRED=exit"+broker, 1, refusal)
	c.run("CASTOR_WHEN_RETIRED=sleep"+broker, 1, `CASTOR_WHEN_RETIRED is "sleep", but must be exit or wait`)

	for name, keys := range map[string]string{
		"health":  "metricsExporterType=PROM healthPort=18935",
		"metrics": "metricsExporterType=PROM metricsPromExporterPort=18935",
	} {
		cmd := c.start(name, "broker", keys, "env", "CASTOR_WHEN_RETIRED=wait")
		c.awaitLog(name, "waits to be removed", 1)
		for path, want := range map[string]string{
			"/livez": "200 OK: ok", "/readyz": "503 Service Unavailable: not ready: " + refusal, "/metrics": "404",
		} {
			check.Eventually(t, path+" of "+name, func() bool {
				return strings.HasPrefix(answerOf(t, "http://"+c.host+":18935"+path), want)
			})
		}
		check.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
		check.NoError(t, cmd.Wait())
	}
}

// answerOf returns the status and the body of the answer to a GET.
func answerOf(t *testing.T, url string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	check.NoError(t, err)
	response, err := new(http.Transport).RoundTrip(request)
	check.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	check.NoError(t, err)
	return response.Status + ": " + string(body)
}

package broker

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/broker/internal/observe/metrics"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func httpGet(t *testing.T, url string) (status int, text string) {
	t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(url)
	check.NoError(t, err)
	data, err := io.ReadAll(response.Body)
	if err = errors.Join(err, response.Body.Close()); err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(data)
}

// lockHookFS calls a function while the store is being opened, and fails with its error.
type lockHookFS struct {
	vfs.OS
	hook func() error
}

func (f lockHookFS) Lock(string) (vfs.Unlocker, error) { return nil, f.hook() }

func TestBrokerIsLiveWhileItsStoreOpens(t *testing.T) {
	t.Parallel()
	b := promBroker(t, nil)
	b.until("ready", func() bool {
		status, _ := httpGet(t, "http://"+b.MetricsAddr()+"/readyz")
		return status == http.StatusOK
	})
	b.stop()
	core, logs := observer.New(zap.InfoLevel)
	errProbed := errors.New("probed")
	_, err := New(b.conf.Load(), Options{Log: zap.New(core), FS: lockHookFS{hook: func() error {
		url := logs.FilterMessage("metrics are served").All()[0].ContextMap()["url"].(string)
		for path, want := range map[string]int{"/livez": 200, "/readyz": 503, "/metrics": 200} {
			if status, text := httpGet(t, strings.TrimSuffix(url, "/metrics")+path); status != want {
				t.Errorf("%s: %d %s", path, status, text)
			}
		}
		return errProbed
	}}})
	if !errors.Is(err, errProbed) {
		t.Fatal(err)
	}
}

func TestExporterNamesAreServedOnRequest(t *testing.T) {
	t.Parallel()
	b := promBroker(t, nil)
	b.client.beat(consumerBeat("c", "G", "T"))
	b.client.beat(&body.HeartbeatData{ClientID: "p", ProducerDataSet: []body.ProducerData{{GroupName: "PG"}}})
	b.stats.SentBack("G", "T", 1)
	for _, topic := range []string{"%RETRY%G", "%DLQ%G"} {
		b.client.ok(code.UpdateAndCreateTopic, newTopic(topic, 1), nil)
		b.commitOffset("G", topic, 0, 0)
	}
	_, plain := httpGet(t, "http://"+b.MetricsAddr()+"/metrics")
	_, text := httpGet(t, "http://"+b.MetricsAddr()+"/metrics?compat=exporter")
	for _, want := range []string{
		`rocketmq_producer_offset{broker="b",cluster="DefaultCluster",topic="T",zone="z1"} 3`,
		`rocketmq_consumer_offset{broker="b",cluster="DefaultCluster",group="G",topic="T",zone="z1"} 1`,
		`rocketmq_send_back_nums{broker="b",cluster="DefaultCluster",group="G",topic="T",zone="z1"} 1`,
		`rocketmq_group_diff{countOfOnlineConsumers="1",group="G",msgModel="1",topic="T",zone="z1"} 2`,
	} {
		if !slices.Contains(strings.Split(text, "\n"), want) {
			t.Errorf("missing: %s", want)
		}
	}
	for _, m := range metrics.Compat() {
		// The monitoring suite has the real consumers and replicas that these need.
		needsPeers := strings.HasPrefix(m.Name, "rocketmq_client_") || m.Name == "rocketmq_broker_commitlog_diff"
		if !needsPeers && !strings.Contains(text, m.Name+"{") {
			t.Errorf("%s is not served", m.Name)
		}
		if strings.Contains(plain, m.Name+"{") {
			t.Errorf("%s is served by default", m.Name)
		}
	}
}

func TestSlaveWithoutAMasterIsReady(t *testing.T) {
	t.Parallel()
	b := startBroker(t, map[string]string{
		"brokerRole": "SLAVE", "brokerId": "1", "metricsExporterType": "PROM", "metricsPromExporterPort": "0",
	})
	b.until("ready", func() bool {
		status, _ := httpGet(t, "http://"+b.MetricsAddr()+"/readyz")
		return status == http.StatusOK
	})
}

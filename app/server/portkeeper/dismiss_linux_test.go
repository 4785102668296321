package portkeeper

import (
	"net/http"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

func TestKeeperFailsHealthChecks(t *testing.T) {
	t.Parallel()
	first := start(t, keptBy(start(t, masterStub)))
	first.client(t, nil)
	first.end(unix.SIGTERM)
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: testTimeout}
	response := check.Must(client.Get("http://" + first.Addr + "/readyz"))
	if check.Must(0, response.Body.Close()); response.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("got %s", response.Status)
	}
}

func TestKeeperDismissesItsClientsBeforeItEnds(t *testing.T) {
	t.Parallel()
	config := keptBy(start(t, masterStub))
	config.Keep = 2 * endNotice
	first := start(t, config)
	consumer := first.client(t, nil)
	javaClient := remoting.NewClient(nil, nil)
	defer javaClient.Close()
	javaClient.Represent(remoting.Origin{Language: code.Java, Version: code.V5_5_0})
	first.end(unix.SIGTERM)
	wantHeldRefused := pull(t, consumer)
	java := check.Must(javaClient.Conn(t.Context(), first.Addr))

	check.Eventually(t, "the Java client is told to go", func() bool {
		return code.Response(call(t, java, code.SendMessage, "").Code) == code.GoAway
	})
	javaClient.Drop(first.Addr)
	returned := check.Must(javaClient.Conn(t.Context(), first.Addr))
	wantHeldRefused()
	pull(t, consumer)()
	if e := send(t, consumer); e.Pulls != 1 {
		t.Errorf("the replica got %d pulls, want only the first", e.Pulls)
	}
	check.Eventually(t, "the other client is disconnected", func() bool { return !consumer.Alive() })
	if err := call(t, returned, code.SendMessage, "").Err(); err != nil {
		t.Errorf("a client that came back before the keeper's end: %v", err)
	}
}

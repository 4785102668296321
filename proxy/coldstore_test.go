package proxy_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting/code"
)

func TestReceiveFromColdStorage(t *testing.T) {
	folder := t.TempDir()
	cluster := startCluster(t, 1, keys{
		"coldStorePath": folder, "coldStoreReadTimeout": "30000",
		"mappedFileSizeCommitLog": "65536", "fileReservedTime": "0", "cleanResourceInterval": "100",
	})
	c, padding := start(t, cluster, nil), start(t, cluster, nil)
	c.expect(ok, c.sending("old", &system{}))
	for range 3 {
		padding.expect(ok, padding.sending(strings.Repeat("x", 30_000), &system{}))
	}
	check.Eventually(t, "the deletion of the local segment", func() bool {
		c.admin(code.DeleteExpiredCommitLog, nil, "")
		info := c.admin(code.GetBrokerRuntimeInfo, nil, "")
		return regexp.MustCompile(`"commitLogMinOffset":"[1-9]`).MatchString(info)
	})

	check.Must(0, os.Rename(folder, folder+"-away"))
	c.expect(mqv2.Code_TOO_MANY_REQUESTS, c.receiving(time.Minute))
	check.Must(0, os.Rename(folder+"-away", folder))
	var m *mqv2.Message
	check.Eventually(t, "the message", func() bool {
		stream := c.call(c.receiving(time.Minute))
		if next[mqv2.ReceiveMessageResponse](stream).GetStatus().Code == ok {
			m = next[mqv2.ReceiveMessageResponse](stream).GetMessage()
		}
		return m != nil
	})
	check.Equal(t, "body", string(m.Body), "old")
	check.Equal(t, "attempt", m.SystemProperties.GetDeliveryAttempt(), 1)
	c.expect(ok, c.acking(m.SystemProperties.GetReceiptHandle()))
}

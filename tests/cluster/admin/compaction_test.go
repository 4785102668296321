package admin

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

// compactionLog returns two records, with the queue offsets 3 and 7.
func compactionLog(t *testing.T) []byte {
	host := netip.MustParseAddrPort("127.0.0.1:10911")
	d := message.Draft{Topic: "State", BornHost: host, StoreHost: host, Properties: []byte("KEYS\x01key")}
	check.NoError(t, d.Prepare())
	return d.Encode(d.Encode(nil, 3, 0, 1), 7, int64(d.Size()), 1)
}

func compaction(c *cluster) {
	c.must("updateTopic -c DefaultCluster -t State -r 1 -w 1 -a +cleanup.policy=COMPACTION", "COMPACTION")
	c.refused("sendMessage -t State -p text", "Required message key is missing")
	c.must("sendMessage -t State -p text -k key", "SEND_OK")

	records, path := compactionLog(c.t), filepath.Join(c.t.TempDir(), "log")
	c.refused("dumpCompactionLog -f "+path, "no such file")
	check.NoError(c.t, os.WriteFile(path, append(records, make([]byte, 100)...), 0o600))
	c.must("dumpCompactionLog -f "+path, `(?s)queueOffset=3,.*\n.*queueOffset=7,.*KEYS=key`)
	for _, size := range []int{3, 50} {
		check.NoError(c.t, os.WriteFile(path, records[:size], 0o600))
		c.refused("dumpCompactionLog -f "+path, "no message at byte 0")
	}
}

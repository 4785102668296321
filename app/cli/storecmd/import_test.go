package storecmd

import (
	"slices"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestImportFollowsAMovedStore(t *testing.T) {
	keys := map[string]string{
		"brokerIP1": "127.0.0.1", "brokerIP2": "127.0.0.1",
		"storePathRootDir": "/store", "storePathDLedgerCommitLog": "/store/data, /store2/data",
	}
	c, _, err := conf.Load[conf.Broker]("", keys, nil)
	check.NoError(t, err)
	o := importSource(c, "/old")
	if !slices.Equal(o.CommitLogDirs, []string{"/old/commitlog"}) ||
		!slices.Equal(o.DataDirs, []string{"/old/data", "/store2/data"}) {
		t.Errorf("got %+v", o)
	}
}

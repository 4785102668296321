package doctorcmd

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"time"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/store/cold"
)

const coldCheckTimeout = time.Minute

// examineColdStore tries the folder or bucket of a broker's file with this process's rights.
func examineColdStore(ctx context.Context, c *conf.Broker, cfg *cold.Config, d *diagnosis) (problems []string) {
	if cfg.Open == nil {
		return nil
	}
	objects, err := cfg.Open()
	if err != nil {
		return []string{"cold storage is set up wrongly: " + err.Error()}
	}
	if closer, ok := objects.(io.Closer); ok {
		defer func() { _ = closer.Close() }()
	}
	ctx, cancel := context.WithTimeout(ctx, coldCheckTimeout)
	defer cancel()
	archiver := cold.Archiver{Objects: objects, Cluster: c.BrokerClusterName, Group: c.BrokerName}
	switch warning, err := archiver.CheckAccess(ctx, rand.Text()); {
	case err != nil:
		return []string{status.ColdCheckFault(adminext.ColdFailed, err.Error()).Text}
	case warning != nil:
		return []string{status.ColdCheckFault(adminext.ColdWarning, warning.Error()).Text}
	}
	d.ColdStore = fmt.Sprint(objects)
	if c.ColdStoreReadOnly {
		d.printf("cold       %s can be read\n", d.ColdStore)
		return nil
	}
	d.printf("cold       %s can be written, read and deleted\n", d.ColdStore)
	return nil
}

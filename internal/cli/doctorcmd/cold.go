package doctorcmd

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/storage/cold"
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
		return coldCheckProblems(adminext.ColdFailed, err.Error())
	case warning != nil:
		return coldCheckProblems(adminext.ColdWarning, warning.Error())
	}
	d.ColdStore = fmt.Sprint(objects)
	d.printf("cold       %s can be written, read and deleted\n", d.ColdStore)
	return nil
}

// coldCheckProblems explains the outcome of a trial of cold storage.
func coldCheckProblems(outcome adminext.ColdCheck, cause string) []string {
	switch outcome {
	case adminext.ColdFailed:
		return []string{"cold storage cannot be used, so the disk may fill up: " + cause}
	case adminext.ColdWarning:
		return []string{"cold storage needs attention: " + cause}
	case adminext.ColdPending:
		return []string{"cold storage has not answered since the broker's start"}
	}
	return nil
}

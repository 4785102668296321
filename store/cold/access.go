package cold

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/castor-mq/castor/store/cold/objstore"
)

// CheckAccess tries every kind of request with a small object beside the group's. It uses only
// Objects, Cluster and Group. The caller's name must differ from that of any concurrent one.
func (a *Archiver) CheckAccess(ctx context.Context, caller string) (warning, err error) {
	id := fmt.Sprintf("%.8x", sha256.Sum256([]byte(caller)))
	warnings := make(chan error, 1)
	err = interruptible(ctx, func() error {
		warning, err := objstore.Check(ctx, a.Objects, a.prefix(), id)
		warnings <- warning
		return err
	})
	if err != nil {
		return nil, err
	}
	return <-warnings, nil
}

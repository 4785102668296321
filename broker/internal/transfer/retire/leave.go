package retire

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// retiredFile, in the root of a store, keeps its broker from joining the cluster again.
const retiredFile = "castor.retired"

// ErrRetired is the refusal of CheckStore.
var ErrRetired = errors.New("the broker group of this store has been retired, so no broker may start on this store")

// CheckStore refuses the store of a broker that has left its cluster.
func CheckStore(fsys vfs.FS, root string) error {
	path := filepath.Join(root, retiredFile)
	if _, err := fsys.ReadFile(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return fmt.Errorf("%w (%s); a new broker needs an empty store", ErrRetired, path)
}

// Leave ends this broker for good, if its group is hidden and owes nothing by this replica's log.
func (s *Service) Leave() error {
	report, err := s.Report()
	switch {
	case err != nil:
		return err
	case report.Retirement.Stage != adminext.Hidden:
		return code.New(code.IllegalOperation, "the broker cannot leave while its broker group is %v",
			report.Retirement.Stage)
	case len(report.Owed()) > 0:
		return code.New(code.IllegalOperation, "the broker cannot leave while its broker group still has %s",
			report.Owed()[0].Kind)
	}
	if err := s.FS.WriteFileAtomic(s.Store.Dir(retiredFile), []byte(s.Config().BrokerName+"\n")); err != nil {
		return err
	}
	s.leaving.Do(func() { close(s.left) })
	return nil
}

// Left is closed when the broker must shut down.
func (s *Service) Left() <-chan struct{} { return s.left }

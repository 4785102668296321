package broker

import (
	"errors"
	"io/fs"
	"os"

	"github.com/castor-mq/castor/broker/internal/replication/replica"
)

// Epochs says which master has written each part of a log.
type Epochs = replica.Epochs

// ReadEpochs reads the file storePathEpochFile of a broker that is stopped. A missing file has no epochs.
func ReadEpochs(path string) (Epochs, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return replica.DecodeEpochs(text)
}

package masterslave

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting/code"
)

func TestMasterRepairsADamagedTimerFromItsSlave(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"the timer", "its id"} { // Only the seal covers the second.
		t.Run(text, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				master, slave := newCluster(t, nil).pair()
				master.send(code.Success, "before")
				master.send(code.Success, "the timer", "TIMER_DELAY_SEC", "1", "UNIQ_KEY", "its id")
				master.send(code.Success, "after")
				path := master.StorePath("commitlog", "00000000000000000000")
				segment, err := os.ReadFile(path)
				check.NoError(t, err)
				file, err := os.OpenFile(path, os.O_WRONLY, 0)
				check.NoError(t, err)
				_, err = file.WriteAt([]byte("?"), int64(bytes.Index(segment, []byte(text))))
				check.NoError(t, errors.Join(err, file.Close()))
				slave.holds(topic, "before", "after", "the timer")
			})
		})
	}
}

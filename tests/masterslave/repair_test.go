package masterslave

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/remoting/code"
)

func TestMasterRepairsADamagedTimerFromItsSlave(t *testing.T) {
	for _, text := range []string{"the timer", "its id"} { // No checksum covers the second.
		t.Run(text, func(t *testing.T) {
			master, slave := newCluster(t, nil).pair()
			master.send(code.Success, "before")
			master.send(code.Success, "the timer", "TIMER_DELAY_SEC", "1", "UNIQ_KEY", "its id")
			master.send(code.Success, "after")
			path := filepath.Join(master.keys["storePathRootDir"], "commitlog", "00000000000000000000")
			segment, err := os.ReadFile(path)
			master.check(err)
			file, err := os.OpenFile(path, os.O_WRONLY, 0)
			master.check(err)
			_, err = file.WriteAt([]byte("?"), int64(bytes.Index(segment, []byte(text))))
			master.check(errors.Join(err, file.Close()))
			slave.holds(topic, "before", "after", "the timer")
		})
	}
}

package longlock

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestTimePassesWhileOthersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mutex
		var holders sync.WaitGroup
		begin := time.Now()
		for range 3 {
			holders.Go(func() {
				m.Lock()
				defer m.Unlock()
				time.Sleep(time.Second)
			})
		}
		holders.Wait()
		if took := time.Since(begin); took != 3*time.Second {
			t.Fatalf("three holders of one second each took %v", took)
		}
	})
}

package remoting

import (
	"bytes"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAFullReadEndsWithOneCallOfOnBacklog(t *testing.T) {
	frame := AppendCommand(nil, &Command{Code: 1, Flag: flagOneway}, nil, make([]byte, 1000))
	stream := bytes.Repeat(frame, readChunk/len(frame)+1)
	for _, test := range []struct {
		read             int
		hook             bool
		bursts, backlogs int
	}{
		{read: readChunk, hook: true, backlogs: 1},
		{read: readChunk - 1, hook: true, bursts: 2},
		{read: readChunk, bursts: 2},
	} {
		bursts, backlogs := 0, 0
		router := NewRouter(zap.NewNop(), nil)
		router.OnBurst = func() { bursts++ }
		if test.hook {
			router.OnBacklog = func() { backlogs++ }
		}
		c := connTo(router, newNarrow(1<<20))
		c.maxBurst.Store(readChunk * 2 / 3)
		check.NoError(t, c.onData(stream[:test.read]))
		check.Equal(t, "bursts and backlogs", [2]int{bursts, backlogs}, [2]int{test.bursts, test.backlogs})
	}
}

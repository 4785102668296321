package offset

import (
	"testing"

	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAMoveOfAnEarlierReleaseHasTheTimeOfItsNote(t *testing.T) {
	got, _ := resetNotes.Decode(`{"id":"a","timeMs":7,"queues":{"0":{"old":4,"new":1}}}`).trail(0)
	check.Equal(t, "the trail", got, position.Trail{Low: 4, New: 1, TimeMs: 7})
}

func TestAResetOfAnEarlierReleaseFencesEveryClient(t *testing.T) {
	check.Equal(t, "it names its members", resetNotes.Decode(`{"id":"1"}`).Only, false)
}

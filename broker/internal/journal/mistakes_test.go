package journal

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAnOwnerHasOneQuestionAtATimeAndPausesAfterAMistake(t *testing.T) {
	var m mistakes
	a := limits.Owner{User: "a"}
	now := time.Unix(1, 0)
	check.Equal(t, "the first", m.begin(a, now), true)
	check.Equal(t, "beside an open one", m.begin(a, now.Add(time.Hour)), false)
	check.Equal(t, "of another owner", m.begin(limits.Owner{User: "b"}, now), true)
	m.end(a, now, true)
	check.Equal(t, "after real damage", m.begin(a, now), true)
	m.end(a, now, false)
	check.Equal(t, "after a mistake", m.begin(a, now), false)
	check.Equal(t, "after the pause", m.begin(a, now.Add(mistakePause)), true)
}

package marks

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/projection/digest"
)

func TestMarkIsDueUntilAllHaveReportedTheEndOfTheLog(t *testing.T) {
	current, restarted := digest.Report{Mark: 9}, digest.Report{}
	check.Equal(t, "without followers", isDue(restarted, nil, 9), false)
	check.Equal(t, "an idle log", isDue(current, []digest.Report{current, current}, 9), false)
	check.Equal(t, "a longer log", isDue(current, []digest.Report{current, current}, 10), true)
	check.Equal(t, "a restarted follower", isDue(current, []digest.Report{current, restarted}, 9), true)
	check.Equal(t, "a restarted master", isDue(restarted, []digest.Report{current}, 9), true)
}

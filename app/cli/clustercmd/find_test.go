package clustercmd

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

func TestFindAllGoesOnToTheOldestMessage(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := start(t, testcluster.Options{Brokers: 1})
		s.topics("T")
		s.ok("produce T -key hot", strings.Repeat("x\n", 70))
		exit, stdout, stderr := s.run("find hot", "")
		check.Equal(t, "the exit code", exit, incompleteCode)
		check.Equal(t, stdout, strings.Contains(stdout, ". Searched back to 2"), true)
		check.Equal(t, stderr, strings.Contains(stderr, "add -all"), true)
		check.Equal(t, "the matches", strings.Count(s.ok("find hot -all", ""), "stored at"), 70)
		check.Equal(t, "those in JSON", strings.Count(s.ok("find hot -all -json", ""), `"storedMs"`), 70)
	})
}

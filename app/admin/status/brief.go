package status

import (
	"cmp"

	"github.com/castor-mq/castor/internal/base/cmdline"
)

// The last line of the text names the next step in brief, because the lines above it have the cause and the whole
// remedy. Each brief has a command. One that can lose messages never stands without its condition.

// thenCheck follows a step that a person must take without a command.
const thenCheck = ", then run `castor status -wait 2m`"

const (
	briefOfProblem        = "mend the problem above" + thenCheck
	briefOfFault          = "mend the fault above" + thenCheck
	briefOfUnchecked      = "find out why some alerts are unknown" + thenCheck
	briefOfUnknownSetting = "correct the unknown setting above" + thenCheck
	briefOfDifference     = "make the settings above equal" + thenCheck
	briefOfNoNameServer   = "start the hosts, or check their addresses and the network" + thenCheck
	briefOfAbsentHosts    = "start the hosts that the quorum lacks, " +
		"and run `castor site rejoin` on each that was fenced"
)

// briefOfAlert serves an alert whose rule has no Next that applies.
func briefOfAlert(name string) string { return "mend " + name + " as told above" + thenCheck }

func briefOfWait(group string) string {
	return "bring back the replicas that " + group + " waits for" + thenCheck
}

func briefOfLoss(elect cmdline.Line) string {
	return "bring back the missing replicas, or to give up what only they have, " + briefOfCommand(elect)
}

func briefOfCommand(command cmdline.Line) string { return "run `" + command.String() + "`" }

// inBrief gives a reason a brief, unless it has one.
func (r Reason) inBrief(brief string) Reason {
	r.brief = cmp.Or(r.brief, brief)
	return r
}

// BriefNext returns Next for the last line of the text.
func (s *Status) BriefNext() string { return cmp.Or(s.Next.brief, s.Next.Text) }

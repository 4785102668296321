package controller

import (
	"fmt"
	"time"
)

// checkAcceptLoss refuses an operator's consent to a loss that was not given for the present state.
//
// The command is suggested while a group has no master. If the group recovers before the command is
// run, it would drop what the named replica has yet to copy, including messages that were
// acknowledged since. So a running master is deposed only by a command that names its epoch. A
// command that names the master itself needs no epoch if another replica is sick, because that
// replica may be waiting for the consent to drop records which the master lacks.
func checkAcceptLoss(g *Group, l *Liveness, now time.Time, named int64, epoch string) error {
	if epoch == fmt.Sprint(g.MasterEpoch) {
		return nil
	}
	if epoch != "" {
		return electionFailed(fmt.Sprintf("the epoch of %s is %d, not %.20q; see castor status",
			g.Name, g.MasterEpoch, epoch))
	}
	if g.Master == noMaster || l.Dead(Broker{g.Name, g.Master}, now) {
		return nil
	}
	alive := Ballot(g, l, now).Alive
	for id, v := range alive {
		if named == g.Master && id != named && v.Sick {
			return nil
		}
	}
	return electionFailed(fmt.Sprintf("%s has a running master, %s, whose log ends at %d; "+
		"that of replica %d ends at %d. To elect that replica anyway and drop every message that it lacks, "+
		"add --masterEpoch %d",
		g.Name, g.describe([]int64{g.Master}), alive[g.Master].MaxOffset, named, alive[named].MaxOffset, g.MasterEpoch))
}

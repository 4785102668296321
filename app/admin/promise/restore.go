package promise

import (
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/conf"
)

// Restoration says which settings a restored broker group has.
type Restoration struct {
	// Changes has the values of the file that replace those of the backup.
	Changes map[string]string
	// These lines are for the operator. Changed has one for each of Changes, and Overridden one for each value that
	// the file names in vain.
	Changed, Overridden []string
}

// PlanRestoration compares the settings in a backup with those in the file of the broker that restores it.
// The backup has what commands have set, so its values stay. The file wins where it promises more, or says
// where the master is to run. A drain and a revival end with the former hosts.
func PlanRestoration(backup map[string]string, file *conf.Broker) Restoration {
	r := Restoration{Changes: map[string]string{}}
	own := file.GroupValues()
	defaults := conf.Default[conf.Broker]().GroupValues()
	for _, key := range slices.Sorted(maps.Keys(backup)) {
		k, _ := conf.GroupKey(key)
		value, isKnown := own[key]
		isNamed := value != defaults[key]
		movesMaster := key == "masterZone" && isNamed
		switch {
		case !isKnown, value == backup[key], k.Group == "Auth": // A broker takes its access control from its file.
		case isStronger(key, value, backup[key]), movesMaster, key == "drainedHost", key == "soleZoneReplicas":
			r.Changes[key] = value
			r.Changed = append(r.Changed, fmt.Sprintf("%s: %.80q -> %.80q", key, backup[key], value))
		case isNamed, replication[key] != nil:
			r.Overridden = append(r.Overridden, fmt.Sprintf("%s is %.80q; `%v` gives it the file's value",
				key, backup[key], SetCommand(file.BrokerName, key, value)))
		}
	}
	return r
}

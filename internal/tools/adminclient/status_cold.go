package adminclient

import (
	"cmp"
	"fmt"
)

// describeColdStorage summarizes a group's cold storage, or returns "" if it has none.
func describeColdStorage(master *brokerReport, replicas []*brokerReport) string {
	if _, used := master.info["coldStoreSegments"]; !used {
		return ""
	}
	text := fmt.Sprintf("%d segments, %d MiB; %d MiB to upload", master.number("coldStoreSegments"),
		master.number("coldStoreBytes")>>20, master.number("coldStoreBacklogBytes")>>20)
	if hours := master.number("coldStoreReservedHours"); hours < 0 {
		text += "; kept for ever"
	} else if hours > 0 {
		text += fmt.Sprintf("; kept for %d hours", hours)
	}
	if n := master.number("coldStoreInheritedSegments"); n > 0 {
		text += fmt.Sprintf("; %d inherited, and only read until takeOverColdObjects", n)
	}
	if n := master.number("coldStoreGivenUpBytes"); n > 0 {
		text += fmt.Sprintf("; %d bytes of damaged records given up", n)
	}
	for _, b := range replicas {
		if n := b.number("coldStoreBadObjects"); n > 0 {
			text += fmt.Sprintf("; %d unreadable on %s", n, b.Addr)
		}
		if n := b.number("coldStoreUncheckedObjects"); n > 0 {
			text += fmt.Sprintf("; %d not checked yet on %s", n, b.Addr)
		}
		if b.info["coldStoreFailing"] == "true" {
			text += "; failing on " + b.Addr
		} else if b.info["coldStoreCheck"] == "pending" {
			text += "; no answer yet on " + b.Addr
		} else if b.info["coldStoreRestoring"] == "true" {
			text += "; restoring on " + b.Addr
		}
	}
	return text
}

// coldStorageProblems returns the problems of a group's cold storage that need an operator.
func coldStorageProblems(replicas []*brokerReport) (problems []string) {
	var first, worst *brokerReport
	for _, b := range replicas {
		if _, used := b.info["coldStoreSegments"]; !used {
			continue
		}
		first = cmp.Or(first, b)
		if worst == nil || b.number("coldStoreBadObjects") > worst.number("coldStoreBadObjects") {
			worst = b
		}
		if b.info["coldStoreFailing"] == "true" {
			problems = append(problems, "it is failing on "+b.Addr+", whose log names the cause")
		}
		if conflict := b.info["coldStoreConflict"]; conflict != "" {
			problems = append(problems, "on "+b.Addr+", "+conflict)
			continue
		}
		// Below format level 3, every master follows its own values.
		for _, key := range []string{"coldStoreReservedTime", "coldStoreDeleteAll"} {
			own, other := b.config[key], first.config[key]
			if own != other && own != "" && other != "" && first.info["coldStoreConflict"] == "" {
				problems = append(problems,
					fmt.Sprintf("%s is %s on %s and %s on %s", key, other, first.Addr, own, b.Addr))
			}
		}
	}
	if worst != nil && worst.number("coldStoreBadObjects") > 0 {
		problems = append(problems, fmt.Sprintf(
			"%s cannot read %d of the objects; put them back, or, if no replica has their segments, "+
				"run giveUpColdObject: %s",
			worst.Addr, worst.number("coldStoreBadObjects"), worst.info["coldStoreBadObjectKeys"]))
	}
	return problems
}

package status

import (
	"fmt"

	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// describeColdStorage summarizes a group's cold storage, or returns "" if it has none.
func describeColdStorage(master *brokerReport, replicas []*brokerReport) string {
	if !master.Cold.Used {
		return ""
	}
	text := fmt.Sprintf("%d segments, %s; %s to upload", master.Cold.Segments.V,
		printable.Size(master.Cold.Bytes.V), printable.Size(master.Cold.BacklogBytes.V))
	if hours := master.Cold.ReservedHours; hours < 0 {
		text += "; kept for ever"
	} else if hours > 0 {
		text += fmt.Sprintf("; kept for %d hours", hours)
	}
	if n := master.Cold.InheritedSegments; n > 0 {
		text += fmt.Sprintf("; %d inherited, and only read until takeOverColdObjects", n)
	}
	if n := master.Cold.GivenUpBytes; n > 0 {
		text += fmt.Sprintf("; %d bytes of damaged records given up", n)
	}
	for _, b := range replicas {
		if n := b.Cold.BadObjects; n > 0 {
			text += fmt.Sprintf("; %d unreadable on %s", n, b.Addr)
		}
		if n := b.Cold.UncheckedObjects; n > 0 {
			text += fmt.Sprintf("; %d not checked yet on %s", n, b.Addr)
		}
		if b.Cold.Failing {
			text += "; failing on " + b.Addr
		} else if b.Cold.Check == adminext.ColdPending {
			text += "; no answer yet on " + b.Addr
		} else if b.Cold.Restoring {
			text += "; restoring on " + b.Addr
		}
	}
	return text
}

// coldStorageProblems returns the problems of a group's cold storage that need an operator.
func coldStorageProblems(replicas []*brokerReport) (problems []Reason) {
	var worst *brokerReport
	for _, b := range replicas {
		if !b.Cold.Used {
			continue
		}
		if worst == nil || b.Cold.BadObjects > worst.Cold.BadObjects {
			worst = b
		}
		if b.Cold.Failing {
			problem := reasonf("it is failing on %s, whose log names the cause", b.Addr)
			if b.Cold.Failure != "" {
				problem = reasonf("%v: %v", problem, Reason{Text: b.Cold.Failure})
			}
			problems = append(problems, problem)
		}
		if conflict := b.Cold.Conflict; conflict != "" {
			problems = append(problems, reasonf("on %s, %v", b.Addr, Reason{Text: conflict}))
		}
	}
	if worst != nil && worst.Cold.BadObjects > 0 {
		problems = append(problems, reasonf("%s cannot read %d of the objects: %v",
			worst.Addr, worst.Cold.BadObjects, Reason{Text: worst.Cold.BadObjectKeys}))
	}
	return problems
}

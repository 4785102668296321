package settings

import (
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/remoting/code"
)

// Status says where a replica differs from its group. Each list has one phrase for each key.
type Status struct {
	// File has the keys whose value in the file is overridden by the group's. A mere default is
	// not listed.
	File []string
	// Unedited has the overridden values with which the file can start again without changing the group's.
	Unedited map[string]string
	// Unapplied has the keys whose value in force is not the group's.
	Unapplied []string
	// Unlogged has the changes of this replica that the group does not have yet, and why.
	Unlogged []string
	// Exposed is set while the replica has weaker protection than its group.
	Exposed *code.Error

	protectionWaits bool // An edit of the protection waits for the other replicas.
}

// Status returns the differences that the last refresh has found.
func (s *Service) Status() Status { return *s.status.Load() }

// Exposed returns an error while this replica must not serve clients, because it has weaker protection
// than its group. It does not allocate.
func (s *Service) Exposed() error {
	if err := s.status.Load().Exposed; err != nil {
		return err
	}
	return nil
}

// Barred reports whether this replica must not be elected, because its access control is weaker
// than the rows. That does not apply after a restore, or while an edit of the access control waits.
// All replicas may then have been given weaker files, and only a master can correct the rows.
func (s *Service) Barred() bool {
	return s.Exposed() != nil && !s.restored && !s.status.Load().protectionWaits
}

// reportLocked updates the status, and logs the new differences. refused has the rows that this
// process cannot take.
func (s *Service) reportLocked(refused values) {
	own := values(s.Values())
	wanted := s.wantedLocked()
	rows := s.local.Rows
	waiting := s.waitingLocked()
	next := Status{protectionWaits: len(waiting.only(isProtection)) > 0}
	describe := func(key, remark string) string {
		return fmt.Sprintf("%s is %.80q here and %.80q in the broker group%s", key, own[key], wanted[key], remark)
	}
	file := s.local.File.only(s.file.explicit.has).with(s.local.Written).without(waiting.has)
	overridden := file.only(wanted.has).differingFrom(wanted).without(isProtection).without(isTemporary)
	delete(overridden, "masterZone") // A site switch changes it, also while the hosts of a site are down.
	for _, key := range overridden.keys() {
		next.File = append(next.File,
			fmt.Sprintf("%s is %.80q in the broker group and %.80q in the file", key, wanted[key], file[key]))
	}
	next.Unedited = s.local.File.only(wanted.has).differingFrom(wanted).without(isProtection).without(isTemporary)
	for key := range s.local.Pending {
		delete(next.Unedited, key)
	}
	unapplied := own.only(wanted.has).differingFrom(wanted).without(waiting.has)
	for _, key := range unapplied.keys() {
		switch {
		case refused.has(key):
			next.Unapplied = append(next.Unapplied,
				describe(key, ", which contradicts this replica's other settings"))
		case isProtection(key):
			next.Unapplied = append(next.Unapplied, describe(key, ", until this replica's file is changed"))
		default:
			next.Unapplied = append(next.Unapplied, describe(key, ", until this replica is restarted"))
		}
	}
	unlogged := s.local.Pending.values().with(s.unloggedAckRule).differingFrom(rows)
	for _, key := range unlogged.keys() {
		line := fmt.Sprintf("%s=%.80q", key, unlogged[key])
		if waiting.has(key) && !s.unloggedAckRule.has(key) {
			line += " " + advice(key)
		} else if s.proposalErr != nil {
			line += fmt.Sprintf(" (%v)", s.proposalErr)
		}
		next.Unlogged = append(next.Unlogged, line)
	}
	if lacking := own.weakerThan(own.with(wanted)); len(lacking) > 0 {
		next.Exposed = code.New(code.ServiceNotAvailable, "this replica's protection is weaker than its group's: "+
			"give %s the group's values in its file, and restart it", strings.Join(lacking, ", "))
	}
	s.logChanges(s.status.Swap(&next), &next)
}

// advice tells the operator how to complete or withdraw an edit that waits for a majority.
func advice(key string) string {
	const wait = "waits until most replicas have the same edit of their files"
	if isProtection(key) {
		return wait + ", the master among them if it is stricter: edit and restart the others, or undo the edit"
	}
	if k, _ := conf.GroupKey(key); k.Apply == conf.Startup {
		return wait + ": edit and restart the others, or undo the edit"
	}
	return wait + ": edit and restart the others, undo the edit, " +
		"or send the value that you want to this replica with mqadmin updateBrokerConfig"
}

func (s *Service) logChanges(last, next *Status) {
	// This warning comes only after a start. A later difference is a change of a row, which has its
	// own log entry.
	if len(next.File) > 0 && !s.warnedOfFile && s.knowsRows.Load() {
		s.log.Warn("the broker group's settings override those of the file for these keys",
			zap.Strings("keys", next.File))
	}
	if s.knowsRows.Load() && len(s.local.Rows) > 0 {
		s.warnedOfFile = true
	}
	if len(next.Unapplied) > 0 && !slices.Equal(last.Unapplied, next.Unapplied) {
		s.log.Warn("settings of the broker group are not in force on this replica, "+
			"which runs with other values for these keys", zap.Strings("keys", next.Unapplied))
	}
	if next.Exposed != nil && last.Exposed == nil {
		s.log.Error("this replica serves no clients: " + next.Exposed.Remark)
	}
}

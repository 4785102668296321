package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
)

// A replaced host still has the cluster secret and its data. If it ran, its broker would join the
// broker group again, and the host could take the floating IP. So a host that the quorum does not
// list must not run. But the quorum does not yet list a new host either. The file at memberPath
// tells the two apart: it is written when the quorum first lists this host.

func (f *File) memberPath() string { return f.partPath("member") }

func (f *File) recordMembership() error {
	err := WritePrivate(f.memberPath(), []byte("The quorum of controllers has listed this host.\n"))
	return cmp.Or(err, os.RemoveAll(f.joinerPath()))
}

// checkNotReplaced fails if the quorum has removed this host. While no leader answers, the last answer holds:
// a service manager keeps starting a replaced host, and one of those starts would meet an election.
func (s *Server) checkNotReplaced(ctx context.Context, c *adminclient.Client) error {
	f := s.file
	last, err := os.ReadFile(f.memberPath())
	isJoiner := exists(f.joinerPath())
	if err != nil && !isJoiner {
		return nil //nolint:nilerr // The host is not known to have been a member.
	}
	for _, view := range s.surveyQuorum(ctx, c) {
		switch hosts := f.membersOf(view); {
		case !view.IsLeader || hosts == nil:
		case slices.Contains(hosts, f.Host):
			last = nil
		case isJoiner && len(hosts) < len(s.knownHosts()):
		case isJoiner:
			return fmt.Errorf("the revived cluster has the hosts %v, and no place for %s; install its current folder "+
				"from castor init, or disable castor here if it was replaced", hosts, f.Host)
		case f.excludedBy(view, f.Host):
			return s.leaveOldQuorum(ctx, c, view)
		default:
			return f.recordReplacement("the cluster's hosts", hosts)
		}
	}
	return f.replacementIn(last)
}

// replacedMark begins the file at memberPath of a host that was replaced.
func (f *File) replacedMark() string { return f.Host + " was replaced" }

// recordReplacement returns the error with which a replaced host stops, and keeps it for the later starts.
func (f *File) recordReplacement(what string, hosts []string) error {
	err := fmt.Errorf("%s, and %s are now %v; disable castor here, or empty %s to use this as a new host",
		f.replacedMark(), what, hosts, f.DataDir)
	return errors.Join(err, WritePrivate(f.memberPath(), []byte(err.Error())))
}

// replacementIn returns the error that recordReplacement has kept in the file at memberPath, or nil.
func (f *File) replacementIn(text []byte) error {
	if strings.HasPrefix(string(text), f.replacedMark()) {
		return errors.New(string(text))
	}
	return nil
}

// checkFounder fails if the host was a single server at its last start, and another is to found the broker group. That
// group would begin with an empty log, and refuse this one.
func (f *File) checkFounder() error {
	last, _ := readKeys(f.partPath(Broker + ".base")) // The broker's start reports a damaged file.
	if len(last) == 0 || last["enableControllerMode"] == "true" || f.Host == f.Hosts[0] {
		return nil
	}
	return fmt.Errorf("%s has the data of a single server, which only the first of the hosts can bring along; "+
		"run castor init with %s first, and empty dataDir on the others if they have started; "+
		"to give the data up, empty it here",
		f.DataDir, f.Host)
}

// checkAtStart refuses a host whose data does not fit its list of hosts, before any part runs.
func (s *Server) checkAtStart(ctx context.Context) error {
	if !s.file.Replicated() {
		if _, err := os.Stat(s.file.memberPath()); err == nil {
			return fmt.Errorf("%s has the data of a cluster of several hosts, and as a single server this host would "+
				"be a second master; restore the setting hosts, or remove %s if the others are gone for good",
				s.file.DataDir, s.file.memberPath())
		}
		return nil
	}
	if err := s.file.checkFounder(); err != nil {
		return err
	}
	if _, err := os.Stat(s.file.memberPath()); err != nil && s.file.Added {
		s.log.Info("addedHosts names this host, so it waits for the cluster's quorum, to which castor host replace " +
			"adds it; if no host has the cluster's data, run castor init with -set addedHosts= and install again")
	}
	client, closeAll, err := s.connect()
	if err != nil {
		return err
	}
	defer closeAll()
	if s.file.isFurther() {
		leader, _ := s.findLeader(ctx, client) // The controllers' hosts may start later.
		return s.checkPlaceInGroup(ctx, client, leader)
	}
	return s.checkNotReplaced(ctx, client)
}

package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/store/savedfile"
)

// A revival leaves a quorum of one, and excludes the other controllers. Their logs are then worthless, so each
// host drops its own and joins again. A host whose broker was fenced too may hold acknowledged messages that the
// cluster lacks. It stops until castor site rejoin has saved them.

// joinerPath exists from the removal of the controller's log until the quorum lists this host again. It keeps
// several such hosts from founding a quorum of their own.
func (f *File) joinerPath() string { return f.partPath("joiner") }

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// ForgetQuorum removes the log of the controller, which must not run. It can be repeated.
func (f *File) ForgetQuorum() error {
	if err := WritePrivate(f.joinerPath(), []byte("This host waits to join a revived quorum.\n")); err != nil {
		return err
	}
	if err := Empty(f.absolute(f.keys(Controller, f.Hosts)["controllerStorePath"])); err != nil {
		return err
	}
	return os.RemoveAll(f.memberPath())
}

// outlastsStore reports whether an entry of a folder is no part of the data in it.
func outlastsStore(e fs.DirEntry) bool {
	return e.Name() == "lost+found" || e.Name() == savedfile.ListFile || savedfile.IsName(e.Name())
}

// Empty removes the content of a folder, which may be a mount point. Saved files and their list stay.
func Empty(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if !outlastsStore(entry) && err == nil {
			err = os.RemoveAll(filepath.Join(dir, entry.Name()))
		}
	}
	return errors.Join(err, vfs.OS{}.SyncDir(dir))
}

// excludedBy reports whether a revival has left a host out of a quorum.
func (f *File) excludedBy(view cluster.Controller, host string) bool {
	return slices.Contains(view.Health.Excluded, f.controllers(host))
}

// leaveOldQuorum has the controller start anew, unless the revival has also fenced the broker.
func (s *Server) leaveOldQuorum(ctx context.Context, c *adminclient.Client, leader cluster.Controller) error {
	group, err := c.Replicas(ctx, []string{leader.Addr}, s.broker.BrokerName)
	if err != nil {
		return nil //nolint:nilerr // The next poll asks again.
	}
	for _, r := range slices.Concat(group.InSyncReplicas, group.NotInSyncReplicas) {
		if adminclient.HostOf(r.BrokerAddress) == adminclient.HostOf(s.broker.BrokerIP1) {
			s.log.Warn("a revival has left this host out of the quorum, so its controller joins anew")
			s.forgetsQuorum.Store(true)
			s.part(Controller).restart()
			return nil
		}
	}
	return fmt.Errorf("another site was revived, and %s may hold acknowledged messages that it lacks; "+
		"keep its data, and run `%v` as root here",
		s.file.Host, cmdline.Build("castor site rejoin -c %s", filepath.Join(s.file.dir, filepath.Base(s.file.name))))
}

// join asks for a place in a quorum that has fewer members than the cluster has hosts. A host that is to replace
// another finds none, and waits for castor host replace.
func (s *Server) join(ctx context.Context, c *adminclient.Client) error {
	f := s.file
	for _, view := range s.surveyQuorum(ctx, c) {
		if hosts := f.membersOf(view); view.IsLeader && hosts != nil && len(hosts) < len(s.knownHosts()) {
			if slices.Contains(hosts, f.Host) {
				return nil
			}
			self := conf.Peer{ID: cluster.ControllerID(f.Host), Addr: f.controllers(f.Host)}
			return c.ChangeMembers(ctx, view.Addr, view.Members(), append(view.Members(), self))
		}
	}
	return nil
}

func (s *Server) surveyQuorum(ctx context.Context, c *adminclient.Client) []cluster.Controller {
	return c.SurveyControllers(ctx, cluster.SplitAddrs(s.file.controllers(s.knownHosts()...)))
}

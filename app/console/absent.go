package console

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
)

// surveyTimeout bounds the delay that a hung server adds to a page that does not need it.
const surveyTimeout = time.Second

// withoutSums has the paths whose pages add up nothing from the brokers, or make their own survey.
var withoutSums = []string{"/", "/switch", "/names", "/login", "/logout", "/job", "/job/stop", "/message/body"}

// noteAbsentGroups warns of the broker groups without a master. Their part of every sum would count
// as 0, or as what a replica has that may be far behind.
func (r *request) noteAbsentGroups() {
	r.absent, _ = r.admin.MissingMasters(r.ctx, r.surveyedGroups()) // The page reports a failure.
	if slices.Contains(ownPaths, r.http.URL.Path) {
		r.absent = r.admin.WithoutNeighbors(r.absent)
	}
	if own := r.admin.Cluster; own != "" && len(r.absent) == 0 {
		if _, err := r.masters(); err != nil { // Apache's name servers forget a cluster that is down.
			r.absent = []adminclient.Broker{{Cluster: own, Name: own}}
		}
	}
	var errs []error
	for _, b := range r.absent {
		errs = append(errs, b.Masterless())
	}
	r.warn(errors.Join(errs...))
}

// surveyedGroups names the broker groups of a recent status.
func (r *request) surveyedGroups() []string {
	names, _ := r.session.brokerGroups.get(r.server.clock.Now(), func() ([]string, error) {
		ctx, cancel := context.WithTimeout(r.ctx, surveyTimeout)
		defer cancel()
		// The page's own client would take this timeout for a failure of the server.
		return r.bulkClient().SurveyGroups(ctx)
	})
	return names
}

// allGroups adds the absent groups to mastersWithNeighbors. They have no address. It pauses a
// page that is about to ask a neighbor.
func (r *request) allGroups() ([]adminclient.Broker, error) {
	brokers, err := r.mastersWithNeighbors()
	r.Paused = r.Paused || slices.ContainsFunc(brokers, r.admin.IsNeighbor)
	for _, absent := range r.absent {
		if adminclient.IndexOf(brokers, absent.Name) < 0 {
			brokers = append(brokers, absent)
		}
	}
	return brokers, err
}

// addAbsentGroups gives a status the absent groups that no controller knows.
func (r *request) addAbsentGroups(report *status.Status) {
	for _, b := range r.absent {
		if !slices.ContainsFunc(report.Groups, func(g status.GroupStatus) bool { return g.Name == b.Name }) {
			problem := b.Masterless().Error()
			report.Groups = append(report.Groups, status.GroupStatus{
				Name: b.Name, SendProblem: status.Reason{Text: problem},
				Replicas: []status.ReplicaStatus{{Error: problem}},
			})
		}
	}
}

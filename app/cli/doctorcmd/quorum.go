package doctorcmd

import (
	"context"
	"fmt"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/conf"
	remote "github.com/castor-mq/castor/internal/cluster"
)

const controllerTimeout = 2 * time.Second

// examineQuorum returns the problems of the controllers of a broker.
func examineQuorum(ctx context.Context, cfg remote.Config, s adminclient.BrokerState) (problems []string) {
	if s.Config["enableControllerMode"] != "true" {
		return nil
	}
	addrs, err := conf.Addrs(s.ControllerList())
	if err != nil {
		return []string{"controllerAddr: " + err.Error()}
	}
	cfg.Timeout = controllerTimeout
	hasLeader := false
	for _, a := range remote.New(cfg).SurveyControllers(ctx, addrs) {
		hasLeader = hasLeader || a.IsLeader
		if a.Err != nil && !s.IsDrained(a.Addr) {
			problems = append(problems, fmt.Sprintf("controller %s does not answer: %v", a.Addr, a.Err))
		}
	}
	if !hasLeader {
		problems = append(problems, "the controllers have no leader: a failed master will not be replaced")
	}
	return problems
}

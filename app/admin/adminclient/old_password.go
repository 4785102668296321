package adminclient

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// OldPassword is what the replicas that have answered know of a user's old password.
type OldPassword struct {
	// Unable names a replica that cannot keep two passwords, or is empty.
	Unable string
	// Valid means that some replica accepts an old password, and Everywhere that all do.
	Valid, Everywhere bool
	// Used means that the last request with it came Idle ago.
	Used bool
	Idle time.Duration
	// Watched is the time for which all replicas have seen requests. A restart forgets the earlier ones.
	Watched time.Duration
}

func (o *OldPassword) add(b Broker, of *adminext.OldPassword) {
	if !of.Possible {
		o.Unable = b.Addr
	}
	o.Valid = o.Valid || of.Valid
	o.Everywhere = o.Everywhere && of.Valid
	o.Watched = min(o.Watched, time.Duration(of.UptimeMs)*time.Millisecond)
	idle := time.Duration(of.IdleMs) * time.Millisecond
	isLatest := !o.Used || idle < o.Idle
	if of.Used && isLatest {
		o.Used = true
		o.Idle = idle
	}
}

// OldPassword asks every replica of a roster about a user's old password. The error names those that did not answer.
func (c *Client) OldPassword(ctx context.Context, r *Roster, user string) (OldPassword, error) {
	answers := make([]*adminext.OldPassword, len(r.Brokers))
	errs := make([]error, len(r.Brokers))
	req := request{Code: code.DescribeOldPassword, Header: &header.GetUserRequest{Username: user}}
	cluster.Parallel(r.Brokers, func(i int, b Broker) {
		answers[i], errs[i] = cluster.Body[adminext.OldPassword](c.Call(ctx, b.Addr, req))
	})
	all := OldPassword{Everywhere: true, Watched: math.MaxInt64}
	var failure error
	for i, b := range r.Brokers {
		switch {
		case errs[i] == nil:
			all.add(b, answers[i])
		case Code(errs[i]) == code.RequestCodeNotSupported:
			all.Unable = b.Addr
			all.Everywhere = false
		default:
			failure = fmt.Errorf("%s does not tell of the old password: %w", b.Addr, errs[i])
		}
	}
	return all, failure
}

// UpdatePasswords is UpdateUser with a value of adminext.OldPasswordField. Other brokers than those that
// OldPassword finds able would ignore that.
func (c *Client) UpdatePasswords(ctx context.Context, addr string, u body.UserInfo, action string) error {
	h := rocketmq.WithFields(&header.UpdateUserRequest{Username: u.Username}, adminext.OldPasswordField, action)
	return c.Do(ctx, addr, request{Code: code.AuthUpdateUser, Header: h, Body: fastjson.Marshal(&u)})
}

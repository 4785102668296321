package change

import (
	"context"
	"fmt"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

// CheckTwoPasswords fails unless every replica of the roster can keep two passwords for a user.
func (e *Editor) CheckTwoPasswords(ctx context.Context, user string) error {
	old, err := e.Client.OldPassword(ctx, e.Roster, user)
	if err == nil && old.Unable != "" {
		return fmt.Errorf("%s cannot keep two passwords: %w", old.Unable, format.ErrUnfinished)
	}
	return err
}

// AddPassword is UpdateUser for a new password, beside which the present one stays valid. It can be repeated.
func (e *Editor) AddPassword(ctx context.Context, u body.UserInfo) error {
	if err := e.CheckTwoPasswords(ctx, u.Username); err != nil {
		return err
	}
	return e.Each(adminclient.Shared, func(b adminclient.Broker) error {
		return e.Client.UpdatePasswords(ctx, b.Addr, u, adminext.KeepOldPassword)
	})
}

// EndOldPassword leaves a user only its newer password.
func (e *Editor) EndOldPassword(ctx context.Context, user string) error {
	return e.Each(adminclient.Shared, func(b adminclient.Broker) error {
		return e.Client.UpdatePasswords(ctx, b.Addr, body.UserInfo{Username: user}, adminext.EndOldPassword)
	})
}

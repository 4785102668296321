package change

import (
	"context"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
)

func userKey(name string) adminclient.Key {
	return adminclient.Key{Kind: adminclient.KindUser, Name: name}
}

// CreateUser creates a user.
func (e *Editor) CreateUser(ctx context.Context, u body.UserInfo) error {
	return e.Each(adminclient.Shared, func(b adminclient.Broker) error { return e.Client.CreateUser(ctx, b.Addr, u) })
}

// IsOwnPassword reports whether an update gives a password to the user that the tool signs as.
func (e *Editor) IsOwnPassword(u body.UserInfo) bool {
	return u.Password != "" && u.Username == e.Client.Credentials.AccessKey
}

// UpdateUser changes the fields of a user that are not empty in u.
func (e *Editor) UpdateUser(ctx context.Context, u body.UserInfo) error {
	return e.Each(adminclient.Shared, func(b adminclient.Broker) error {
		warning, err := e.Client.UpdateUser(ctx, b.Addr, u)
		if e.IsOwnPassword(u) && isDenied(err) { // The broker group has taken the password over from another.
			renewed := e.Client.Config
			renewed.Credentials.SecretKey = u.Password
			warning, err = adminclient.New(renewed).UpdateUser(ctx, b.Addr, u)
		}
		e.warn(b, userKey(u.Username), warning)
		return err
	})
}

// DeleteUser deletes a user and its rules.
func (e *Editor) DeleteUser(ctx context.Context, name string) error {
	return e.Each(adminclient.Shared, func(b adminclient.Broker) error {
		warning, err := e.Client.DeleteUser(ctx, b.Addr, name)
		e.warn(b, userKey(name), warning)
		return err
	})
}

// AddRules adds rules. They replace the subject's rules for the same resources.
func (e *Editor) AddRules(ctx context.Context, acl body.AclInfo) error {
	return e.Each(adminclient.Shared, func(b adminclient.Broker) error { return e.Client.CreateACL(ctx, b.Addr, acl) })
}

// UpdateRules is AddRules with the request of updateAcl.
func (e *Editor) UpdateRules(ctx context.Context, acl body.AclInfo) error {
	return e.Each(adminclient.Shared, func(b adminclient.Broker) error { return e.Client.UpdateACL(ctx, b.Addr, acl) })
}

// DeleteRules deletes rules. A request without a resource deletes all rules of its subject.
func (e *Editor) DeleteRules(ctx context.Context, requests ...header.DeleteAclRequest) error {
	return e.Each(adminclient.Shared, func(b adminclient.Broker) error {
		for _, h := range requests {
			if err := e.Client.DeleteACL(ctx, b.Addr, h); err != nil {
				return err
			}
		}
		return nil
	})
}

// SetQuotas changes the limits that the quotas name. A limit of 0 removes a quota.
func (e *Editor) SetQuotas(ctx context.Context, quotas ...adminext.Quota) error {
	return e.Each(adminclient.Shared, func(b adminclient.Broker) error {
		return e.Client.UpdateQuotas(ctx, b.Addr, quotas...)
	})
}

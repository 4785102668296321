package change

import (
	"context"
	"errors"
	"fmt"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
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

// eachRevoking is Each for a change that can take a right away. A broker then closes the
// connections that have used it, before it replies. The console's is shared by its users, and can
// be one of them. So the change, which can be repeated, is sent once more for its reply.
func (e *Editor) eachRevoking(change func(adminclient.Broker) error) error {
	return e.Each(adminclient.Shared, func(b adminclient.Broker) error {
		err := change(b)
		if errors.Is(err, remoting.ErrClosed) && change(b) == nil {
			return nil
		}
		return err
	})
}

// UpdateUser changes the fields of a user that are not empty in u.
func (e *Editor) UpdateUser(ctx context.Context, u body.UserInfo) error {
	return e.eachRevoking(func(b adminclient.Broker) error {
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
	return e.eachRevoking(func(b adminclient.Broker) error {
		warning, err := e.Client.DeleteUser(ctx, b.Addr, name)
		e.warn(b, userKey(name), warning)
		return err
	})
}

// AddRules adds rules. They replace the subject's rules for the same resources.
func (e *Editor) AddRules(ctx context.Context, acl body.AclInfo) error {
	return e.eachRevoking(func(b adminclient.Broker) error { return e.Client.CreateACL(ctx, b.Addr, acl) })
}

// UpdateRules is AddRules with the request of updateAcl.
func (e *Editor) UpdateRules(ctx context.Context, acl body.AclInfo) error {
	return e.eachRevoking(func(b adminclient.Broker) error { return e.Client.UpdateACL(ctx, b.Addr, acl) })
}

// DeleteRules deletes rules. A request without a resource deletes all rules of its subject.
func (e *Editor) DeleteRules(ctx context.Context, requests ...header.DeleteAclRequest) error {
	return e.eachRevoking(func(b adminclient.Broker) error {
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

// The refusals of CheckDispensable.
var (
	ErrOwnUser     = errors.New("the tool signs as this user")
	ErrServersUser = errors.New("the servers sign as this user")
)

// CheckDispensable precedes a change that ends the logins of a user. It fails if the servers sign
// as that user, or if the tool does and would be locked out. So the last super user cannot remove
// itself.
func (e *Editor) CheckDispensable(ctx context.Context, name string, locksOut bool) error {
	if locksOut && name == e.Client.Credentials.AccessKey {
		return ErrOwnUser
	}
	for _, b := range e.Masters() {
		reserved, err := e.Client.ReservedUsers(ctx, b.Addr)
		if err != nil {
			return fmt.Errorf("the users of %s cannot be read: %w", b.Name, err)
		}
		if reserved != nil && reserved.Servers == name {
			return ErrServersUser
		}
	}
	return nil
}

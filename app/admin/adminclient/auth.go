package adminclient

import (
	"context"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// CreateUser adds a user to a broker's replica group.
func (c *Client) CreateUser(ctx context.Context, addr string, u body.UserInfo) error {
	h := &header.CreateUserRequest{Username: u.Username}
	return c.Do(ctx, addr, request{Code: code.AuthCreateUser, Header: h, Body: fastjson.Marshal(&u)})
}

// UpdateUser changes the fields of a user that are not empty in u. It returns the broker's warning,
// if there is one.
func (c *Client) UpdateUser(ctx context.Context, addr string, u body.UserInfo) (warning string, _ error) {
	h := &header.UpdateUserRequest{Username: u.Username}
	req := request{Code: code.AuthUpdateUser, Header: h, Body: fastjson.Marshal(&u)}
	return decodeRemark(c.Call(ctx, addr, req))
}

// DeleteUser deletes a user and its rules. It returns the broker's warning, if there is one.
func (c *Client) DeleteUser(ctx context.Context, addr, name string) (warning string, _ error) {
	h := &header.DeleteUserRequest{Username: name}
	return decodeRemark(c.Call(ctx, addr, request{Code: code.AuthDeleteUser, Header: h}))
}

// User returns a user, or nil if there is none. A super user receives the password in clear.
func (c *Client) User(ctx context.Context, addr, name string) (*body.UserInfo, error) {
	req := request{Code: code.AuthGetUser, Header: &header.GetUserRequest{Username: name}}
	return decodeOptional[body.UserInfo](c.Call(ctx, addr, req))
}

// Users lists the users whose names contain filter. A super user receives the passwords in clear.
func (c *Client) Users(ctx context.Context, addr, filter string) ([]body.UserInfo, error) {
	req := request{Code: code.AuthListUser, Header: &header.ListUsersRequest{Filter: filter}}
	return readList[body.UserInfo](ctx, c, addr, req)
}

// ReservedUsers returns the users that a broker's own configuration needs or defines, or nil if the broker
// does not tell.
func (c *Client) ReservedUsers(ctx context.Context, addr string) (*adminext.ReservedUsers, error) {
	// The filter only shortens the list with which other brokers answer.
	h := rocketmq.WithFields(&header.ListUsersRequest{Filter: adminext.ReservedUsersField},
		adminext.ReservedUsersField, "true")
	r, err := c.Call(ctx, addr, request{Code: code.AuthListUser, Header: h})
	if err != nil {
		return nil, err
	}
	if _, told := r.Ext(adminext.ReservedUsersField); !told {
		return nil, nil
	}
	return cluster.Body[adminext.ReservedUsers](r, nil)
}

// CreateACL adds rules. They replace the subject's rules for the same resources.
func (c *Client) CreateACL(ctx context.Context, addr string, acl body.AclInfo) error {
	h := &header.CreateAclRequest{Subject: acl.Subject}
	return c.Do(ctx, addr, request{Code: code.AuthCreateACL, Header: h, Body: fastjson.Marshal(&acl)})
}

// UpdateACL has the same effect as CreateACL.
func (c *Client) UpdateACL(ctx context.Context, addr string, acl body.AclInfo) error {
	h := &header.UpdateAclRequest{Subject: acl.Subject}
	return c.Do(ctx, addr, request{Code: code.AuthUpdateACL, Header: h, Body: fastjson.Marshal(&acl)})
}

// DeleteACL deletes a subject's rules for one resource, or all of them if the resource is empty.
func (c *Client) DeleteACL(ctx context.Context, addr string, h header.DeleteAclRequest) error {
	return c.Do(ctx, addr, request{Code: code.AuthDeleteACL, Header: &h})
}

// ACL returns the rules of a subject, or nil if it has none.
func (c *Client) ACL(ctx context.Context, addr, subject string) (*body.AclInfo, error) {
	req := request{Code: code.AuthGetACL, Header: &header.GetAclRequest{Subject: subject}}
	acl, err := decodeOptional[body.AclInfo](c.Call(ctx, addr, req))
	if acl != nil {
		dropEmptySources(*acl)
	}
	return acl, err
}

// dropEmptySources makes the rules of all brokers alike. Some send an empty list, and others none.
func dropEmptySources(acls ...body.AclInfo) {
	for _, acl := range acls {
		for _, p := range acl.Policies {
			for i, e := range p.Entries {
				if len(e.SourceIps) == 0 {
					p.Entries[i].SourceIps = nil
				}
			}
		}
	}
}

// ACLs lists the rules whose subjects and resources contain the filters.
func (c *Client) ACLs(ctx context.Context, addr, subjectFilter, resourceFilter string) ([]body.AclInfo, error) {
	h := &header.ListAclsRequest{SubjectFilter: subjectFilter, ResourceFilter: resourceFilter}
	acls, err := readList[body.AclInfo](ctx, c, addr, request{Code: code.AuthListACL, Header: h})
	dropEmptySources(acls...)
	return acls, err
}

// ExplainACL asks a Castor broker how it would decide a request.
func (c *Client) ExplainACL(ctx context.Context, addr string, q auth.Question) (*auth.Explanation, error) {
	return cluster.Body[auth.Explanation](c.Call(ctx, addr, request{Code: code.ExplainACL, Body: fastjson.Marshal(&q)}))
}

func decodeOptional[T any](r *remoting.Reply, err error) (*T, error) {
	if err != nil || len(r.Body) == 0 {
		return nil, err
	}
	return cluster.Body[T](r, nil)
}

// decodeValue is cluster.Body for a slice or a map.
func decodeValue[T any](r *remoting.Reply, err error) (value T, _ error) {
	decoded, err := cluster.Body[T](r, err)
	if err == nil {
		value = *decoded
	}
	return value, err
}

// Accounts returns those of an Apache broker with aclEnable.
func (c *Client) Accounts(ctx context.Context, addr string) (*auth.Accounts, error) {
	const getBrokerClusterACLConfig = 54 // Apache RocketMQ has dropped it during release 5.
	reply, err := c.Call(ctx, addr, request{Code: getBrokerClusterACLConfig})
	if err != nil {
		return nil, err
	}
	return auth.ParseAccounts(reply.Body)
}

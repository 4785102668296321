package rpc

import (
	"cmp"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster/paging"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// UserHandlers serves the requests that manage users and their rules.
type UserHandlers struct {
	Access       *access.Service
	Authenticate func(*remoting.Request) (auth.Caller, error)
}

// Put serves AUTH_CREATE_USER and AUTH_UPDATE_USER.
func (x *UserHandlers) Put(r *remoting.Request, h *header.CreateUserRequest) error {
	caller, err := x.Authenticate(r)
	if err != nil {
		return err
	}
	var info body.UserInfo
	if decodeBody(r, &info) != nil { // The decoder's error could quote the password.
		return code.New(code.InvalidParameter, "the body of the request is not a user in JSON")
	}
	info.Username = h.Username
	if code.Request(r.Code) == code.AuthCreateUser {
		return replyEmpty(r, x.Access.CreateUser(&caller, info))
	}
	action := auth.Field(&r.Command, adminext.OldPasswordField)
	if action != "" { // This is the way to change the password of the servers' own user.
		return replyEmpty(r, x.Access.UpdatePasswords(&caller, info, action))
	}
	return x.replyChanged(r, h.Username, x.Access.UpdateUser(&caller, info))
}

// replyChanged warns in the remark if the servers sign as the user that was changed.
func (x *UserHandlers) replyChanged(r *remoting.Request, name string, err error) error {
	if err != nil || !x.Access.IsInner(name) {
		return replyEmpty(r, err)
	}
	r.Reply(code.Success, "brokers and proxies sign as this user, and stop working together once it differs from "+
		"their innerClientAuthenticationCredentials; undo the change, and move them to a second user", nil, nil)
	return nil
}

// auditPasswords records that a super user receives passwords, once for each connection.
func (x *UserHandlers) auditPasswords(r *remoting.Request, caller *auth.Caller) {
	w := watchOf(r.Conn)
	if !caller.IsSuper() || w == nil {
		return
	}
	if isForwarded(r) || !w.readPasswords.Swap(true) {
		x.Access.Audit.PasswordsRead(caller)
	}
}

// Delete serves AUTH_DELETE_USER.
func (x *UserHandlers) Delete(r *remoting.Request, h *header.DeleteUserRequest) error {
	caller, err := x.Authenticate(r)
	if err != nil {
		return err
	}
	return x.replyChanged(r, h.Username, x.Access.DeleteUser(&caller, h.Username))
}

// Get serves AUTH_GET_USER. The reply for an unknown user has no body.
func (x *UserHandlers) Get(r *remoting.Request, h *header.GetUserRequest) error {
	caller, err := x.Authenticate(r)
	if err != nil {
		return err
	}
	if h.Username == "" {
		return code.New(code.InvalidParameter, "The username is blank")
	}
	u, err := x.Access.User(h.Username)
	if u == nil {
		return replyEmpty(r, err)
	}
	x.auditPasswords(r, &caller)
	return replyJSON(r, describeUser(&caller, u))
}

// List serves AUTH_LIST_USER.
func (x *UserHandlers) List(r *remoting.Request, h *header.ListUsersRequest) error {
	caller, err := x.Authenticate(r)
	if err != nil {
		return err
	}
	if _, asked := r.Ext(adminext.ReservedUsersField); asked {
		return x.replyReserved(r)
	}
	x.auditPasswords(r, &caller)
	oldUses, isProxy := r.Ext(adminext.OldUsesField)
	isProxy = isProxy && caller.IsSuper()
	if isProxy {
		x.Access.NoteOldUses(strings.Split(oldUses, "\n"))
	}
	list := []*adminext.ListedUser{}
	for _, u := range x.Access.Users() {
		if !strings.Contains(u.Name, h.Filter) {
			continue
		}
		listed := &adminext.ListedUser{UserInfo: *describeUser(&caller, u)}
		if isProxy {
			listed.OldPassword = u.Old.Reveal()
		}
		list = append(list, listed)
	}
	return paging.ReplyList(r, list, func(u *adminext.ListedUser) string { return u.Username })
}

// DescribeOldPassword serves DESCRIBE_OLD_PASSWORD.
func (x *UserHandlers) DescribeOldPassword(r *remoting.Request, h *header.GetUserRequest) error {
	return replyJSON(r, new(x.Access.DescribeOldPassword(h.Username)))
}

// replyReserved names the users that the broker's own configuration needs or defines.
func (x *UserHandlers) replyReserved(r *remoting.Request) error {
	reserved := adminext.ReservedUsers{Servers: x.Access.Signer()}
	for _, u := range x.Access.Users() {
		if u.File() != "" {
			reserved.Files = append(reserved.Files, u.Name)
		}
	}
	return r.OK(rocketmq.WithFields(nil, adminext.ReservedUsersField, "true"), fastjson.Marshal(&reserved))
}

// describeUser reveals the password to a super user, because proxies and copyUser need it.
func describeUser(caller *auth.Caller, u *auth.User) *body.UserInfo {
	info := u.Info()
	if caller.IsSuper() {
		info.Password = u.Secret.Reveal()
	}
	return &info
}

// PutACL serves AUTH_CREATE_ACL and AUTH_UPDATE_ACL.
func (x *UserHandlers) PutACL(r *remoting.Request, h *header.CreateAclRequest, acl *body.AclInfo) error {
	caller, name, err := x.subject(r, cmp.Or(acl.Subject, h.Subject))
	if err != nil {
		return err
	}
	return replyEmpty(r, x.Access.PutRules(&caller, name, acl.Policies))
}

// DeleteACL serves AUTH_DELETE_ACL.
func (x *UserHandlers) DeleteACL(r *remoting.Request, h *header.DeleteAclRequest) error {
	caller, name, err := x.subject(r, h.Subject)
	if err != nil {
		return err
	}
	return replyEmpty(r, x.Access.DeleteRules(&caller, name, h.PolicyType, h.Resource))
}

// GetACL serves AUTH_GET_ACL. The reply for a user without rules has no body.
func (x *UserHandlers) GetACL(r *remoting.Request, h *header.GetAclRequest) error {
	_, name, err := x.subject(r, h.Subject)
	if err != nil {
		return err
	}
	u, err := x.Access.User(name)
	switch {
	case u == nil:
		return cmp.Or(err, access.ErrNoSubject)
	case u.Policy.Len() == 0:
		return r.OK(nil, nil)
	}
	return replyJSON(r, describeRules(u, ""))
}

// ListACLs serves AUTH_LIST_ACL.
func (x *UserHandlers) ListACLs(r *remoting.Request, h *header.ListAclsRequest) error {
	list := []*body.AclInfo{}
	for _, u := range x.Access.Users() {
		if !strings.Contains(auth.SubjectPrefix+u.Name, h.SubjectFilter) {
			continue
		}
		if acl := describeRules(u, h.ResourceFilter); len(acl.Policies) > 0 {
			list = append(list, acl)
		}
	}
	return paging.ReplyList(r, list, func(acl *body.AclInfo) string { return acl.Subject })
}

func describeRules(u *auth.User, resourceFilter string) *body.AclInfo {
	acl := &body.AclInfo{Subject: auth.SubjectPrefix + u.Name}
	excluded := func(e body.PolicyEntryInfo) bool { return !strings.Contains(e.Resource, resourceFilter) }
	for _, p := range u.Policy.Info() {
		p.Entries = slices.DeleteFunc(p.Entries, excluded)
		for i, e := range p.Entries { // rocketmq-dashboard fails on a rule without this list.
			p.Entries[i].SourceIps = append([]string{}, e.SourceIps...)
		}
		if len(p.Entries) > 0 {
			acl.Policies = append(acl.Policies, p)
		}
	}
	return acl
}

// Explain serves EXPLAIN_ACL.
func (x *UserHandlers) Explain(r *remoting.Request, q *auth.Question) error {
	explanation, err := x.Access.Explain(*q)
	if err != nil {
		return code.New(code.InvalidParameter, "%v", err)
	}
	return replyJSON(r, &explanation)
}

func (x *UserHandlers) subject(r *remoting.Request, subject string) (caller auth.Caller, name string, err error) {
	if name, err = auth.ParseSubject(subject); err != nil {
		return caller, "", code.New(code.InvalidParameter, "%v", err)
	}
	caller, err = x.Authenticate(r)
	return caller, name, err
}

// Confirm serves CHECK_SUPER_USER, whose permission is the whole check.
func (*UserHandlers) Confirm(r *remoting.Request) error { return r.OK(nil, nil) }

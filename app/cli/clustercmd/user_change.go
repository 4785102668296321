package clustercmd

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/remoting/body"
)

// userChange is what the flags of create and update say.
type userChange struct {
	*rightsChange
	super, enabled *optional[bool]
	passwordFile   *string
}

func userFlags(flags *flag.FlagSet) *userChange {
	return &userChange{
		rightsChange: grantFlags(flags),
		super:        switchFlag(flags, "super", "make it a super user, which may do everything"),
		enabled:      switchFlag(flags, "enabled", "accept its requests, as for a new user"),
		passwordFile: flags.String("password-file", "",
			"a `file` whose first line is the password, or - for standard input"),
	}
}

// record returns a user with only the fields that the flags name.
func (c *userChange) record(t *tool) (u body.UserInfo, err error) {
	u.Username = t.operand
	if c.super.given {
		u.UserType = map[bool]string{true: "Super", false: "Normal"}[c.super.value]
	}
	if c.enabled.given {
		u.UserStatus = map[bool]string{true: "enable", false: "disable"}[c.enabled.value]
	}
	if *c.passwordFile == "" {
		return u, nil
	}
	source := t.Stdin
	if *c.passwordFile != "-" {
		file, err := os.Open(*c.passwordFile)
		if err != nil {
			return u, err
		}
		defer file.Close()
		source = file
	}
	u.Password, err = cli.ReadPassword(source, *c.passwordFile, t.Remarkf)
	return u, err
}

// storedUser is a user on one broker group.
type storedUser struct {
	adminclient.Broker
	body.UserInfo
	acl body.AclInfo
}

// presentUser returns the roster, and the command line's user on each master that has it.
func (t *tool) presentUser(ctx context.Context) (_ *adminclient.Roster, present []storedUser, _ error) {
	r, err := t.rosterForChange(ctx, adminclient.Shared)
	if err != nil {
		return nil, nil, err
	}
	for _, b := range r.Masters() {
		u, err := t.client.User(ctx, b.Addr, t.operand)
		if err != nil {
			return nil, nil, unchanged("the users of %s cannot be read: %w", b.Name, err)
		}
		if u == nil {
			continue
		}
		stored := storedUser{b, *u, body.AclInfo{Subject: auth.SubjectPrefix + t.operand}}
		acl, err := t.client.ACL(ctx, b.Addr, stored.acl.Subject)
		if err != nil {
			return nil, nil, unchanged("the rights on %s cannot be read: %w", b.Name, err)
		}
		if acl != nil {
			stored.acl.Policies = acl.Policies
		}
		present = append(present, stored)
	}
	return r, present, nil
}

func defineUserCreate(flags *flag.FlagSet) func(context.Context, *tool) error {
	change := userFlags(flags)
	return func(ctx context.Context, t *tool) error {
		u, err := change.record(t)
		if err != nil {
			return err
		}
		r, present, err := t.presentUser(ctx)
		if err != nil {
			return err
		}
		acl := change.applyTo(body.AclInfo{Subject: auth.SubjectPrefix + t.operand})
		if len(present) > 0 && !isUnfinished(u, acl, present, len(r.Masters())) {
			return unchanged("the user %q exists already; castor user update changes it", t.operand)
		}
		if err := t.createUser(ctx, r, u, present); err != nil {
			return err
		}
		if len(acl.Policies) > 0 {
			err = t.editor(r).AddRules(ctx, acl)
		}
		if err != nil {
			return fmt.Errorf("the user exists, but castor user update must still give it its rights: %w", err)
		}
		t.warnOfMissing(ctx, r, resourcesOf(change.granted)...)
		t.warnOfNewUser(ctx, r, u, acl)
		return t.done(r, "Created the user %s.", plain(t.operand))
	}
}

// isUnfinished reports whether an interrupted creation has left a user on only some of the masters, or
// without its rules. Only a password that is given and that the brokers show can prove that.
func isUnfinished(u body.UserInfo, acl body.AclInfo, present []storedUser, masters int) bool {
	lacksPart := len(present) < masters
	for _, have := range present {
		isSameKind := isSuper(u) == isSuper(have.UserInfo) && isEnabled(u) == isEnabled(have.UserInfo)
		isSameUser := isSameKind && u.Password != "" && u.Password == have.Password
		hasTheRules := maps.Equal(adminclient.Fields(have.acl), adminclient.Fields(acl))
		hasOtherRules := !hasTheRules && len(have.acl.Policies) > 0
		if !isSameUser || hasOtherRules {
			return false
		}
		lacksPart = lacksPart || !hasTheRules
	}
	return lacksPart
}

// createUser creates a user on the masters that lack it. It prints a password that it has made up as
// soon as one has taken it.
func (t *tool) createUser(ctx context.Context, r *adminclient.Roster, u body.UserInfo, present []storedUser) error {
	editor := t.editor(r)
	for _, have := range present {
		editor = editor.Except(have.Name)
	}
	var printErr error
	if u.Password == "" {
		u.Password = rand.Text()
		printOnce := sync.OnceFunc(func() { printErr = t.Print("Password: " + u.Password + "\n") })
		editor.Done = func(adminclient.Broker) { printOnce() }
	}
	err := editor.CreateUser(ctx, u)
	return errors.Join(printErr, err)
}

// warnOfNewUser says what keeps a user from working as its creator probably expects.
func (t *tool) warnOfNewUser(ctx context.Context, r *adminclient.Roster, u body.UserInfo, acl body.AclInfo) {
	if !isSuper(u) && len(acl.Policies) == 0 {
		t.Remarkf("warning: the user has no rights yet; castor user update -h shows how to give it some")
	}
	t.warnOfRights(ctx, r, ruleNotes(isSuper(u), rulesOf(acl)))
}

// warnOfRights prints some notes, and whether the brokers ignore users or their rules.
func (t *tool) warnOfRights(ctx context.Context, r *adminclient.Roster, lines notes) {
	for _, line := range append(lines, t.accessNotes(ctx, r)...) {
		t.Remarkf("warning: %s", line)
	}
}

// accessNotes says if the brokers ignore users or their rules.
func (t *tool) accessNotes(ctx context.Context, r *adminclient.Roster) notes {
	switch config, err := t.client.BrokerConfig(ctx, r.Masters()[0].Addr); {
	case err != nil || config["aclEnable"] == "true":
	case config["authenticationEnabled"] == "false":
		return notes{"the brokers do not check users, because authenticationEnabled is false"}
	case config["authorizationEnabled"] == "false":
		return notes{"the brokers do not check rights, because authorizationEnabled is false"}
	case config["authLogOnly"] == "true":
		return notes{"the brokers only log what they would refuse, because authLogOnly is true"}
	}
	return nil
}

// notesAfter returns the notes on a user as the change leaves it.
func (c *userChange) notesAfter(have storedUser) notes {
	super := isSuper(have.UserInfo)
	c.super.applyTo(&super)
	acl := c.applyTo(have.acl)
	if super { // A rule that was revoked has had no effect either.
		return ruleNotes(true, append(rulesOf(have.acl), rulesOf(acl)...))
	}
	return append(c.remaining(acl), ruleNotes(false, rulesOf(acl))...)
}

func defineUserUpdate(flags *flag.FlagSet) func(context.Context, *tool) error {
	change := userFlags(flags)
	cli.ListFlag(flags, "revoke", "remove all its rules for this `resource`, such as Topic:Orders",
		change.revoke)
	keepsOld := flags.Bool("keep-old", false, "with -password-file, let the present password stay valid too")
	endsOld := flags.Bool("end-old", false, "end the password that -keep-old has kept, and change nothing else")
	agree := agreeFlag(flags)
	return func(ctx context.Context, t *tool) error {
		u, err := change.record(t)
		if err != nil {
			return err
		}
		namesRecord := u != body.UserInfo{Username: t.operand}
		switch namesChange := namesRecord || len(change.granted)+len(change.revoked) > 0; {
		case *keepsOld && u.Password == "":
			return errors.New("-keep-old needs the new password in -password-file")
		case *endsOld && namesChange:
			return errors.New("give -end-old without other changes")
		case *endsOld:
			return t.endOldPassword(ctx, agree)
		case !namesChange:
			return errNothingNamed
		}
		r, present, err := t.presentUser(ctx)
		if err != nil {
			return err
		}
		if len(present) == 0 {
			return t.userNotFound(ctx)
		}
		rights, err := t.planRights(change.rightsChange, present)
		if err != nil {
			return err
		}
		outdated := slices.DeleteFunc(slices.Clone(present), func(have storedUser) bool { return !changes(u, have) })
		if len(rights)+len(outdated) == 0 {
			return unchanged("the user %q has these settings and rights already", t.operand)
		}
		losesRank := change.super.given && !change.super.value && isSuper(present[0].UserInfo)
		locksOut := losesRank || !isEnabled(u)
		endsLogins := locksOut || u.Password != ""
		if len(outdated) > 0 && endsLogins {
			err = t.checkDispensable(ctx, r, locksOut)
		}
		// The rights come first, because a new password may be that of this command.
		if err == nil {
			t.warnOfMissing(ctx, r, resourcesOf(change.granted)...)
			t.warnOfRights(ctx, r, change.notesAfter(present[0]))
			err = t.write(ctx, r, adminclient.Shared, rights)
		}
		if err == nil && *keepsOld {
			err = t.editor(r).AddPassword(ctx, u)
		} else if err == nil {
			err = t.updateUser(ctx, r, outdated, u)
		}
		if err != nil {
			return err
		}
		return t.done(r, "Updated the user %s.", plain(t.operand))
	}
}

// changes reports whether the fields that u has differ from those of a stored user. A password that
// the broker does not show counts as different.
func changes(u body.UserInfo, have storedUser) bool {
	newType := u.UserType != "" && isSuper(u) != isSuper(have.UserInfo)
	newStatus := u.UserStatus != "" && isEnabled(u) != isEnabled(have.UserInfo)
	newPassword := u.Password != "" && u.Password != have.Password
	return newType || newStatus || newPassword
}

func (t *tool) planRights(change *rightsChange, present []storedUser) (updates, error) {
	for _, resource := range change.revoked {
		if !slices.ContainsFunc(present, func(u storedUser) bool { return hasRules(u.acl, resource) }) {
			return nil, unchanged("the user %q has no rule for %q; castor user show lists its rules",
				t.operand, resource)
		}
	}
	all := updates{}
	for _, u := range present {
		acl := change.applyTo(u.acl)
		if resource := change.deniedGrant(acl); resource != "" {
			return nil, unchanged("a rule denies this right; remove it by adding -revoke %q", resource)
		}
		all.want(u.Broker, adminclient.Key{Kind: adminclient.KindRules, Name: acl.Subject}, u.acl, acl)
	}
	return all, nil
}

// updateUser writes the fields that u has to some broker groups.
func (t *tool) updateUser(ctx context.Context, r *adminclient.Roster, outdated []storedUser, u body.UserInfo) error {
	editor := t.editor(r)
	for _, b := range r.Masters() {
		if !slices.ContainsFunc(outdated, func(have storedUser) bool { return have.Name == b.Name }) {
			editor = editor.Except(b.Name)
		}
	}
	err := editor.UpdateUser(ctx, u)
	if err == nil && editor.IsOwnPassword(u) && len(outdated) > 0 {
		t.Remarkf("warning: this command signs as that user; put the new password into your profile")
	}
	return err
}

// checkDispensable fails if the servers sign as the command line's user, or if locksOut is set and
// this command does.
func (t *tool) checkDispensable(ctx context.Context, r *adminclient.Roster, locksOut bool) error {
	switch err := t.editor(r).CheckDispensable(ctx, t.operand, locksOut); {
	case errors.Is(err, change.ErrOwnUser):
		return unchanged("this command signs as the user %q; run it as another super user", t.operand)
	case errors.Is(err, change.ErrServersUser):
		return unchanged("the servers sign as the user %q; castor rotate inner changes its password, "+
			"or first give them another one in innerClientAuthenticationCredentials", t.operand)
	case err != nil:
		return unchanged("%w", err)
	}
	return nil
}

func defineUserDelete(flags *flag.FlagSet) func(context.Context, *tool) error {
	confirm := confirmFlag(flags)
	return func(ctx context.Context, t *tool) error {
		r, present, err := t.presentUser(ctx)
		if err != nil {
			return err
		}
		if len(present) == 0 {
			return t.userNotFound(ctx)
		}
		if err := t.checkDispensable(ctx, r, true); err != nil {
			return err
		}
		err = confirm(ctx, t, func() string {
			return fmt.Sprintf("The user %s and its rights are deleted, and its clients are refused.", t.operand)
		})
		if err != nil {
			return err
		}
		if err := t.editor(r).DeleteUser(ctx, t.operand); err != nil {
			return err
		}
		return t.done(r, "Deleted the user %s.", plain(t.operand))
	}
}

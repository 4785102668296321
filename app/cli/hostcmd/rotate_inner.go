package hostcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting/body"
)

// This file has the steps of castor rotate inner that change the user.

// quietTime is how long the former password must have been unused. Each server signs a request every few seconds.
const quietTime = 6 * time.Second

func (r *rotator) editor(ctx context.Context) (*change.Editor, error) {
	roster, err := r.roster(ctx)
	if err != nil {
		return nil, err
	}
	return &change.Editor{Client: r.client, Policy: change.Castor, Roster: roster}, nil
}

// checkInner fails unless the inner user can get a second password.
func (r *rotator) checkInner(ctx context.Context) error {
	user, _ := innerOf(r.state.New) // It was just made.
	if user.AccessKey == r.client.Credentials.AccessKey {
		return fmt.Errorf("this command signs as %s; run it as another super user", user.AccessKey)
	}
	editor, err := r.editor(ctx)
	if err != nil {
		return err
	}
	return editor.CheckTwoPasswords(ctx, user.AccessKey)
}

// addInnerPassword waits until every replica accepts the new password too.
func (r *rotator) addInnerPassword(ctx context.Context) error {
	user, err := innerOf(r.state.New)
	if err != nil {
		return err
	}
	editor, err := r.editor(ctx)
	if err != nil {
		return err
	}
	if err := editor.AddPassword(ctx, body.UserInfo{Username: user.AccessKey, Password: user.SecretKey}); err != nil {
		return err
	}
	err = r.awaitOld(ctx, user.AccessKey, func(old adminclient.OldPassword) error {
		if !old.Everywhere {
			return errors.New("a replica does not have the new password yet")
		}
		return nil
	})
	if err == nil {
		r.printf("All brokers accept the new password too.")
	}
	return err
}

// endInnerPassword ends the former password once nothing uses it.
func (r *rotator) endInnerPassword(ctx context.Context) error {
	user, err := innerOf(r.state.New)
	if err != nil {
		return err
	}
	began := time.Now()
	err = r.awaitOld(ctx, user.AccessKey, func(old adminclient.OldPassword) error {
		isInUse := old.Used && old.Idle < quietTime
		mayBeInUse := isInUse || time.Since(began) < quietTime
		if old.Valid && mayBeInUse {
			return fmt.Errorf("some program still signs as %s with the former password; give it %s", user.AccessKey,
				innerFile)
		}
		return nil
	})
	if err != nil {
		return err
	}
	editor, err := r.editor(ctx)
	if err != nil {
		return err
	}
	if err := editor.EndOldPassword(ctx, user.AccessKey); err != nil {
		return err
	}
	r.printf("All brokers refuse the former password.")
	return nil
}

// awaitOld asks the replicas about a user's old password until pending finds nothing to wait for.
func (r *rotator) awaitOld(ctx context.Context, user string, pending func(adminclient.OldPassword) error) error {
	limited, cancel := context.WithTimeout(ctx, quietTime+r.timeout)
	defer cancel()
	for {
		var old adminclient.OldPassword
		roster, err := r.roster(ctx)
		if err == nil {
			old, err = r.client.OldPassword(ctx, roster, user)
		}
		if err == nil {
			err = pending(old)
		}
		if err == nil || !clock.Pause(limited, pollInterval) {
			return err
		}
	}
}

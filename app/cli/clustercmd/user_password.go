package clustercmd

import (
	"context"
	"fmt"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
)

// This file has the parts of castor user that concern a user's old password.

// inUseTime exceeds the time between two heartbeats of an idle client.
const inUseTime = 2 * time.Minute

// oldPassword describes an old password that is still valid.
type oldPassword struct {
	// LastUsedMs is 0 if no replica has seen a request with it since WatchedSinceMs.
	LastUsedMs     int64 `json:"lastUsedMs"`
	WatchedSinceMs int64 `json:"watchedSinceMs"`

	text string
}

// describeOld returns nil unless there is an old password.
func describeOld(old adminclient.OldPassword, now time.Time, zone *time.Location) *oldPassword {
	if !old.Valid {
		return nil
	}
	d := &oldPassword{WatchedSinceMs: now.Add(-old.Watched).UnixMilli()}
	d.text = "valid; no use seen since it was replaced"
	if old.Used {
		d.LastUsedMs = now.Add(-old.Idle).UnixMilli()
		d.text = fmt.Sprintf("valid; last used %s, %s ago", asTime(d.LastUsedMs, zone), asAge(old.Idle.Milliseconds()))
	}
	if !old.Used || old.Watched < old.Idle {
		d.text += fmt.Sprintf(" (a broker has run only since %s, and knows no earlier use)",
			asTime(d.WatchedSinceMs, zone))
	}
	return d
}

// readOldPassword notes a gap for a replica that does not answer.
func (t *tool) readOldPassword(ctx context.Context, r *adminclient.Roster) *oldPassword {
	old, err := t.client.OldPassword(ctx, r, t.operand)
	if old.Valid { // Otherwise no use is missing.
		t.noteGap(err)
	}
	return describeOld(old, time.Now(), t.Zone())
}

// endOldPassword ends the old password of the command line's user. It asks first if that may still be in use.
func (t *tool) endOldPassword(ctx context.Context, agree agreement) error {
	r, present, err := t.presentUser(ctx)
	if err != nil {
		return err
	}
	if len(present) == 0 {
		return t.userNotFound(ctx)
	}
	old, unanswered := t.client.OldPassword(ctx, r, t.operand)
	switch isSuperUser := present[0].Password != ""; {
	case !old.Valid && unanswered != nil:
		return unchanged("%w", unanswered)
	case !old.Valid:
		return unchanged("the user %q has only one password", t.operand)
	case isSuperUser && t.signsAsOperand() && t.client.Credentials.SecretKey != present[0].Password:
		return unchanged("this command signs with the old password; put the new one into your profile first")
	}
	if err := t.checkDispensable(ctx, r, false); err != nil {
		return err
	}
	err = agree(ctx, t, func(terms *change.Terms) string {
		const effect = "Applications that still have it will be refused."
		isInUse := old.Used && old.Idle < inUseTime
		terms.State(isInUse)
		switch {
		case isInUse:
			return fmt.Sprintf("The old password was used %s ago. %s", asAge(old.Idle.Milliseconds()), effect)
		case unanswered != nil || old.Watched < inUseTime:
			return "Not every broker can tell whether the old password is in use. " + effect
		}
		return ""
	})
	if err != nil {
		return err
	}
	if err := t.editor(r).EndOldPassword(ctx, t.operand); err != nil {
		return err
	}
	return t.done(r, "Ended the old password of %s.", plain(t.operand))
}

func (t *tool) signsAsOperand() bool { return t.operand == t.client.Credentials.AccessKey }

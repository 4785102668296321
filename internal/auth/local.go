package auth

import (
	"context"
	"sync/atomic"
)

// A broker and a proxy in one process meet through their context, so that the exported API of neither
// hands out passwords.

type localUsersKey struct{}

type localUsers struct {
	lookup atomic.Pointer[func(name string) *User]
}

// WithLocalUsers returns a context in which LocalPasswords knows the users of OfferUsers.
func WithLocalUsers(ctx context.Context) context.Context {
	return context.WithValue(ctx, localUsersKey{}, new(localUsers))
}

// OfferUsers does nothing unless ctx descends from WithLocalUsers. lookup returns nil for an unknown user.
func OfferUsers(ctx context.Context, lookup func(name string) *User) {
	if l, ok := ctx.Value(localUsersKey{}).(*localUsers); ok {
		l.lookup.Store(&lookup)
	}
}

// LocalPasswords returns a function that tells the present password of an offered user, or "".
func LocalPasswords(ctx context.Context) func(name string) string {
	l, ok := ctx.Value(localUsersKey{}).(*localUsers)
	if !ok {
		l = new(localUsers)
	}
	return func(name string) string {
		if lookup := l.lookup.Load(); lookup != nil {
			if u := (*lookup)(name); u != nil {
				return u.Credentials().SecretKey
			}
		}
		return ""
	}
}

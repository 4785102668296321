package auth

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// reloadInterval is how often the RocketMQ 4 files are read.
const reloadInterval = 500 * time.Millisecond

// Options holds the dependencies of a Checker.
type Options struct {
	Config conf.Auth
	Home   string // The value of rocketmqHome.
	// Lookup returns a user, or nil if there is none. It must not retain the name.
	Lookup func(name string) (*User, error)
	FS     vfs.FS
	Clock  clock.Clock
	Log    *zap.Logger
}

// Checker authenticates and authorizes requests. It is safe for concurrent use. Its refusals are
// of type *code.Error, have Java's wording, and are recorded in Audit.
type Checker struct {
	Audit *Audit
	Files *Files // It is nil unless aclEnable is in effect.

	opts    Options
	needs   atomic.Pointer[needs]
	started time.Time
	oldUses oldUses
}

// needs says what a Checker asks of requests.
type needs struct {
	authentication, authorization requirement
	logsOnly                      bool
}

// requirement says which requests must pass a check.
type requirement struct {
	enabled bool
	exempt  map[operation]bool
}

// operation is a request code, or the full name of a gRPC request message.
type operation struct {
	code    code.Request
	message string
}

func (o operation) String() string {
	if o.message != "" {
		return o.message
	}
	return o.code.String()
}

func newRequirement(enabled bool, whitelist string) requirement {
	r := requirement{enabled, map[operation]bool{}}
	for _, word := range strings.Fields(strings.ReplaceAll(whitelist, ",", " ")) {
		if n, err := strconv.ParseInt(word, 10, 32); err == nil {
			r.exempt[operation{code: code.Request(n)}] = true
		} else {
			r.exempt[operation{message: word}] = true
		}
	}
	return r
}

func (r requirement) covers(o operation) bool {
	if !r.enabled {
		return false
	}
	return len(r.exempt) == 0 || !r.exempt[o]
}

// NewChecker returns an error if aclEnable is set and the files are broken, or are missing although
// no other users exist.
func NewChecker(o Options) (*Checker, error) {
	cfg := &o.Config
	c := &Checker{Audit: newAudit(o.Log, o.Clock), opts: o, started: o.Clock.Now()}
	c.oldUses.byUser = map[string]*oldUse{}
	if cfg.AclEnable {
		files, err := OpenFiles(o.FS, o.Home, cfg.AclFilePath)
		missingOrMigrated := errors.Is(err, ErrNoFiles) || cfg.MigrateAuthFromV1Enabled
		switch {
		case cfg.AuthenticationEnabled && missingOrMigrated:
			o.Log.Warn("aclEnable is ignored, because the users of authenticationEnabled replace the ACL files")
		case err != nil:
			return nil, fmt.Errorf("cannot start without valid ACL files, because of aclEnable: %w", err)
		default:
			c.Files = files
			o.Log.Info("ACL files read", zap.Strings("files", files.paths()))
			c.warnOfFiles()
		}
	}
	c.SetExemptions(cfg)
	if n := c.needs.Load(); n.authorization.enabled && !n.authentication.enabled {
		o.Log.Warn("authorizationEnabled is set without authenticationEnabled: a client can claim to be any user")
	}
	if c.Enabled() && cfg.AuthLogOnly {
		o.Log.Warn("authLogOnly is set: requests that fail the checks are logged, and served")
	}
	return c, nil
}

// SetExemptions takes authLogOnly and the whitelists from cfg. It switches no check on or off.
func (c *Checker) SetExemptions(cfg *conf.Auth) {
	atStart := &c.opts.Config
	c.needs.Store(&needs{
		authentication: newRequirement(atStart.AuthenticationEnabled || c.Files != nil, cfg.AuthenticationWhitelist),
		authorization:  newRequirement(atStart.AuthorizationEnabled || c.Files != nil, cfg.AuthorizationWhitelist),
		logsOnly:       cfg.AuthLogOnly,
	})
}

func (c *Checker) warnOfFiles() {
	c.Audit.WarnOfSamplePasswords(c.Files.Users()...)
	warnings := c.Files.rules.Load().warnings
	if len(warnings) > 0 {
		c.opts.Log.Warn("the ACL files were accepted despite mistakes, and should be corrected",
			zap.Strings("places", warnings[:min(len(warnings), 100)]))
	}
}

// LogsOnly reports whether requests that fail the checks are served.
func (c *Checker) LogsOnly() bool { return c.needs.Load().logsOnly }

// Enabled reports whether any check is switched on.
func (c *Checker) Enabled() bool {
	n := c.needs.Load()
	return n.authentication.enabled || n.authorization.enabled
}

// Authenticates reports whether signatures are required.
func (c *Checker) Authenticates() bool { return c.needs.Load().authentication.enabled && !c.LogsOnly() }

// Authorizes reports whether requests that no rule allows are refused.
func (c *Checker) Authorizes() bool { return c.needs.Load().authorization.enabled && !c.LogsOnly() }

// WatchFiles reloads the RocketMQ 4 files until ctx ends, and calls changed after each change.
func (c *Checker) WatchFiles(ctx context.Context, changed func()) {
	if c.Files == nil {
		return
	}
	for range lifecycle.Ticks(ctx, c.opts.Clock, reloadInterval, nil) {
		switch reloaded, err := c.Files.Reload(); {
		case err != nil:
			c.opts.Log.Error("the ACL files are broken; the last good rules stay in force", zap.Error(err))
		case reloaded:
			c.Audit.log.Info("ACL files reloaded", zap.Int("accounts", len(c.Files.Users())))
			c.warnOfFiles()
			changed()
		}
	}
}

// Caller is the sender of one request.
type Caller struct {
	User     *User      // The user that the request names, or nil.
	Verified bool       // The request has the signature of that user, who is enabled.
	Source   netip.Addr // It is invalid if the address is unknown.
	// Whitelisted is set if the source is in globalWhiteRemoteAddresses.
	Whitelisted bool
	// IsUnknown is set if the request names a user that this server does not have.
	IsUnknown bool

	// origin is the address that the request states in rocketmq.OriginField or HopOriginField, and otherwise
	// invalid. No member has seen that address, so the caller has only the rights that it has at Source too.
	origin    netip.Addr
	operation operation
	usedOld   bool // The signature is that of the user's old password.
}

// Credentials returns the keys with which a verified caller has signed.
func (c *Caller) Credentials() Credentials {
	if c.usedOld {
		return Credentials{c.User.Name, c.User.Old.Reveal()}
	}
	return c.User.Credentials()
}

// addOrigin takes note of a stated address. With a malformed one, or with two, the request may come from anywhere.
func (c *Caller) addOrigin(text string) {
	origin, err := netip.ParseAddr(text)
	if err != nil || c.origin.IsValid() {
		c.Source = netip.Addr{}
	}
	c.origin = origin
}

// IsSuper reports whether a super user signed the request.
func (c *Caller) IsSuper() bool { return c.Verified && c.User.Super }

// IsAdmin reports whether a super user, or an account with admin: true, signed the request.
func (c *Caller) IsAdmin() bool {
	if !c.Verified {
		return false
	}
	return c.User.Super || c.User.admin
}

// Identity returns the name of the user if the request has proved it, and otherwise "".
func (c *Caller) Identity() string {
	if c.Verified || c.comesFromUsersWhiteList() {
		return c.User.Name
	}
	return ""
}

// comesFromUsersWhiteList reports whether the source is in the user's whiteRemoteAddress.
func (c *Caller) comesFromUsersWhiteList() bool {
	return c.User != nil && c.isWithin(c.User.addresses)
}

// isWithin reports whether every address of the caller is in a list.
func (c *Caller) isWithin(list addressList) bool {
	if c.origin.IsValid() && !list.contains(c.origin) {
		return false
	}
	return list.contains(c.Source)
}

// Owner returns to whom the request is accounted.
func (c *Caller) Owner() limits.Owner { return limits.OwnerOf(c.Identity(), c.Source) }

// Name returns the user's name, or "".
func (c *Caller) Name() string {
	if c.User == nil {
		return ""
	}
	return c.User.Name
}

// User returns the user of an access key, or nil.
func (c *Checker) User(name string) (*User, error) {
	if name == "" || len(name) > maxNameLen {
		return nil, nil
	}
	if u, err := c.opts.Lookup(name); u != nil || err != nil {
		return u, err
	}
	return c.Files.User(name), nil
}

// Authenticate checks the signature of a remoting request.
func (c *Checker) Authenticate(cmd *remoting.Command, source netip.Addr) (Caller, error) {
	claim := Caller{Source: source, operation: operation{code: code.Request(cmd.Code)}}
	for _, field := range [...]string{rocketmq.OriginField, rocketmq.HopOriginField} {
		if text, stated := cmd.Ext(field); stated {
			claim.addOrigin(text)
		}
	}
	signed := func(s *Secret) bool { return s.Signed(cmd) }
	return c.authenticate(claim, Field(cmd, accessKeyField), signed)
}

// GRPCSignature is the signature in the metadata of one gRPC call. It is safe for concurrent use.
//
// A call is authenticated when it is admitted, for each of its requests, and before a long poll
// delivers, because its user can change in between. The metadata cannot, and neither can a Secret, so
// a signature that has matched the user's current Secret need not be computed again.
type GRPCSignature struct {
	name, dateTime string
	value          []byte
	matched        atomic.Pointer[Secret]
}

// ParseGRPCSignature takes the metadata "authorization" and "x-mq-date-time".
func ParseGRPCSignature(authorization, dateTime string) *GRPCSignature {
	name, value := parseAuthorization(authorization)
	return &GRPCSignature{name: name, value: value, dateTime: dateTime}
}

func (g *GRPCSignature) matches(s *Secret) bool {
	if s == nil || g.dateTime == "" {
		return false
	}
	ok := g.matched.Load() == s || s.signedText(g.dateTime, g.value)
	if ok {
		g.matched.Store(s)
	}
	return ok
}

// AuthenticateGRPC checks the signature of a gRPC request, whose message has the given full name.
func (c *Checker) AuthenticateGRPC(message string, g *GRPCSignature, source netip.Addr) (Caller, error) {
	return c.authenticate(Caller{Source: source, operation: operation{message: message}}, g.name, g.matches)
}

// PeekGRPC is AuthenticateGRPC without an audit record. It reports whether the caller would pass.
func (c *Checker) PeekGRPC(message string, g *GRPCSignature, source netip.Addr) (Caller, bool) {
	caller, err := c.identify(Caller{Source: source, operation: operation{message: message}}, g.name, g.matches)
	return caller, err == nil && c.passes(&caller, g.name)
}

func (c *Checker) passes(caller *Caller, name string) bool {
	return c.LogsOnly() || c.rejection(caller, name) == ""
}

// fail records that a request has failed a check, and returns the refusal unless LogsOnly.
func (c *Checker) fail(counter *atomic.Int64, caller *Caller, reason string, details ...zap.Field) error {
	if !c.LogsOnly() {
		return c.Audit.refuse(counter, caller, reason, details...)
	}
	c.Audit.record("request would be refused", counter, caller, reason, details)
	return nil
}

func (c *Checker) authenticate(claim Caller, name string, signed func(*Secret) bool) (Caller, error) {
	caller, err := c.identify(claim, name, signed)
	if err != nil {
		return caller, err
	}
	if caller.usedOld {
		c.NoteOldUse(caller.User)
	}
	if reason := c.rejection(&caller, name); reason != "" {
		return caller, c.fail(&c.Audit.Unauthenticated, &caller, reason)
	}
	return caller, nil
}

// identify completes a caller of which only the addresses and the operation count.
func (c *Checker) identify(caller Caller, name string, signed func(*Secret) bool) (Caller, error) {
	u, err := c.User(name)
	caller.User = u
	caller.IsUnknown = u == nil && name != ""
	isEnabled := u != nil && !u.Disabled
	usedPresent := isEnabled && signed(u.Secret)
	caller.usedOld = isEnabled && !usedPresent && u.Old != nil && signed(u.Old)
	caller.Verified = usedPresent || caller.usedOld
	caller.Source = caller.Source.Unmap().WithZone("")
	caller.origin = caller.origin.Unmap().WithZone("")
	caller.Whitelisted = c.Files != nil && caller.isWithin(c.Files.rules.Load().addresses)
	return caller, err
}

const noUserName = "username cannot be null."

// LacksCredentials reports whether the remark of a NO_PERMISSION means that the request was not signed.
// The second form is that of Apache's ACL 1.0 (PlainPermissionManager).
func LacksCredentials(remark string) bool {
	return strings.Contains(remark, noUserName) || strings.Contains(remark, "No accessKey is configured")
}

// rejection returns why the caller fails authentication, or "".
func (c *Checker) rejection(caller *Caller, name string) string {
	switch u := caller.User; {
	case caller.Verified || caller.Whitelisted || !c.needs.Load().authentication.covers(caller.operation):
		return ""
	case name == "":
		return noUserName
	case u == nil:
		return SubjectPrefix + clip(name) + " is not found."
	case u.Disabled:
		return SubjectPrefix + name + " is disabled."
	case caller.comesFromUsersWhiteList():
		return ""
	}
	return "check signature failed."
}

// Refresh returns the caller of an earlier request as the current users define it, and reports
// whether that request would still pass authentication.
func (c *Checker) Refresh(old *Caller) (Caller, bool) {
	caller, err := c.identify(*old, old.Name(), func(s *Secret) bool {
		return old.Verified && s.Reveal() == old.Credentials().SecretKey
	})
	return caller, err == nil && c.passes(&caller, old.Name())
}

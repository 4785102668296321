package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	sessionCookie      = "castor-session"
	sessionLifetime    = 12 * time.Hour
	maxSessionsPerUser = 16
	// recheckInterval is the time after which a session's password is checked again. Brokers check
	// every request, but name servers do not.
	recheckInterval = 30 * time.Second
)

// session is a login. The password stays in memory, because every admin request is signed with it.
type session struct {
	credentials    auth.Credentials
	browser        string // The address of the login. The work in the background is done for it.
	token          string
	expires        time.Time
	checkedMs      atomic.Int64
	judged         atomic.Pointer[judgedConsumers]
	topics, groups nameCache
	brokerGroups   nameCache
	compared       atomic.Pointer[comparison]
	prober         status.Prober
}

type sessionTable struct {
	anonymous *session // Nil if a login is required.

	mu      sync.Mutex
	byToken map[string]*session
}

func (t *sessionTable) add(s *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var own []*session
	for _, other := range t.byToken {
		if other.credentials.AccessKey == s.credentials.AccessKey {
			own = append(own, other)
		}
	}
	if len(own) >= maxSessionsPerUser {
		delete(t.byToken, slices.MinFunc(own, func(a, b *session) int { return a.expires.Compare(b.expires) }).token)
	}
	t.byToken[s.token] = s
}

func (t *sessionTable) get(token string) *session {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byToken[token]
}

func (t *sessionTable) remove(s *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byToken, s.token)
}

// expire removes the sessions that have expired, with their passwords, until ctx ends.
func (t *sessionTable) expire(ctx context.Context, clk clock.Clock) {
	for range lifecycle.Ticks(ctx, clk, time.Minute, nil) {
		now := clk.Now()
		t.mu.Lock()
		maps.DeleteFunc(t.byToken, func(_ string, s *session) bool { return now.After(s.expires) })
		t.mu.Unlock()
	}
}

// findSession returns the session of the request, or nil if a login is needed.
func (r *request) findSession() *session {
	sessions := &r.server.sessions
	now := r.server.clock.Now()
	s := sessions.anonymous
	if cookie, err := r.http.Cookie(sessionCookie); err == nil {
		if own := sessions.get(cookie.Value); own != nil && now.Before(own.expires) && r.recheck(own, now) {
			s = own
		}
	}
	return s
}

// browserOf returns the IP address from which a request comes. Brokers take any other text for an
// address that could be anywhere.
func browserOf(req *http.Request) string {
	peer, err := netip.ParseAddrPort(req.RemoteAddr)
	if err != nil {
		return "unknown"
	}
	return peer.Addr().String()
}

// recheck ends a session whose password the brokers refuse. An outage does not end it.
func (r *request) recheck(s *session, now time.Time) bool {
	if r.http.Method != http.MethodPost && now.Sub(time.UnixMilli(s.checkedMs.Load())) < recheckInterval {
		return true
	}
	return r.verify(s, now)
}

// hasLostPassword reports whether the refusals on a page come from a password that has changed
// since its last check. A POST has just had that check.
func (r *request) hasLostPassword() bool {
	mayHave := r.User != "" && r.http.Method == http.MethodGet && !r.responded
	return mayHave && !r.verify(r.session, r.server.clock.Now())
}

// verify is recheck without its interval.
func (r *request) verify(s *session, now time.Time) bool {
	if _, err := r.authenticate(s.credentials); adminclient.Code(err) == code.NoPermission {
		r.server.sessions.remove(s)
		return false
	}
	s.checkedMs.Store(now.UnixMilli())
	return true
}

// authenticate returns the address and the verdict of the first broker that responds.
func (r *request) authenticate(c auth.Credentials) (addr string, _ error) {
	brokers, err := r.client(c, r.server.cfg.Admin.Transport).Brokers(r.ctx, r.server.cfg.Cluster)
	for _, b := range brokers {
		if err = r.checkPassword(b.Addr, c); ignoring(err, code.NoPermission) == nil {
			return b.Addr, err
		}
	}
	return "", err
}

// checkPassword makes a signed request. A refusal by a rule shows that the signature has passed.
func (r *request) checkPassword(addr string, c auth.Credentials) error {
	_, err := r.client(c, r.server.cfg.Admin.Transport).BrokerStatus(r.ctx, addr)
	refusal, ok := errors.AsType[*adminclient.ResponseError](err)
	if ok && auth.IsDenial(refusal.Remark, c.AccessKey) {
		return nil
	}
	return err
}

// demandLogin answers a request without a session. To a POST, a redirection would mean success.
func (r *request) demandLogin() {
	if r.http.Method == http.MethodPost {
		r.status = http.StatusForbidden
		r.render(showLogin(r))
		return
	}
	http.Redirect(r.w, r.http, href("/login", "next", r.http.URL.RequestURI()), http.StatusSeeOther)
}

// noteDenial stands in place of the state of the cluster, for a viewer whom the brokers refuse it.
func (p *page) noteDenial(refusal string) {
	if p.User == "" {
		p.notify(caution, "Log in as a user who may read the state of the cluster.", p.sentence(refusal))
		return
	}
	p.add(block{
		Heading: p.T("You are logged in as %s", p.User),
		Note:    "The state of the cluster needs the right Get on it. The other pages show what your rights allow.",
		Actions: []cell{action("Topics", "/topics"), action("Messages", "/messages"), action("Consumers", "/groups")},
	})
}

func showLogin(r *request) error {
	r.Title = r.T("Log in")
	r.add(block{Note: "Use an account of the brokers. The console acts with its rights.", Form: postForm(
		"/login", "Log in", hidden("next", r.text("next")), r.textField("User", "user").required(),
		input("password", "Password", "password", "").required(),
	)})
	return nil
}

func logIn(r *request) error {
	_ = showLogin(r)
	refund, ok := r.server.logins.take(r.http.RemoteAddr, r.server.clock.Now())
	if !ok {
		return r.errorf("Too many failed logins. Try again in a minute.")
	}
	c := auth.Credentials{AccessKey: r.text("user"), SecretKey: r.raw("password")}
	addr, err := r.authenticate(c)
	if c.AccessKey == "" || c.SecretKey == "" || adminclient.Code(err) == code.NoPermission {
		return r.errorf("Wrong user name or password.")
	}
	if err != nil {
		return err
	}
	refund()
	// A broker without authentication, or with the console on its white list, accepts any password.
	err = r.checkPassword(addr, auth.Credentials{AccessKey: c.AccessKey, SecretKey: rand.Text()})
	if adminclient.Code(err) != code.NoPermission {
		return cmp.Or(err, r.errorf("The brokers do not check passwords. A login needs authenticationEnabled=true."))
	}
	expires := r.server.clock.Now().Add(sessionLifetime)
	s := &session{credentials: c, browser: r.browser, token: rand.Text(), expires: expires}
	r.server.sessions.add(s)
	http.SetCookie(r.w, &http.Cookie{
		Name: sessionCookie, Value: s.token, Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode,
		Secure: strings.HasPrefix(r.http.Header.Get("Origin"), "https:"),
	})
	return r.redirect(nil, localPath(r.text("next")))
}

func logOut(r *request) error {
	r.server.sessions.remove(r.session)
	http.SetCookie(r.w, &http.Cookie{Name: sessionCookie, Path: "/", MaxAge: -1})
	return r.redirect(nil, "/")
}

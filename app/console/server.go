package console

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	maxFormBytes  = 1 << 20
	readTimeout   = 30 * time.Second
	idleTimeout   = 2 * time.Minute
	contentPolicy = "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
)

// Config configures a Server.
type Config struct {
	// Admin reaches the cluster. Its credentials are replaced by those of each session.
	Admin adminclient.Config
	// Cluster is the console's own, if the name servers know others too. See adminclient.Client.
	Cluster string
	// Listen is a host:port. Any host but loopback requires a login.
	Listen string
	// Hosts are the DNS names under which browsers reach the console. They require a login too.
	Hosts []string
	// Label, such as "production", is shown on every page.
	Label string
	// RequireLogin requires a login on loopback.
	RequireLogin bool
	// Open keeps Listen and Hosts from requiring a login. It does not override RequireLogin.
	Open bool
	// TLS, if not nil, selects HTTPS.
	TLS *tls.Config
	// Log receives a line for each login and change.
	Log *zap.Logger
	// Clock ages sessions and what they keep. Nil means the real one.
	Clock clock.Clock
}

// Server is a web console.
type Server struct {
	cfg      Config
	listener net.Listener
	sessions sessionTable
	logins   loginLimiter
	jobs     jobTable
	clusters nameCache
	clock    clock.Clock
}

// routes maps URL patterns to handlers.
func routes() map[string]func(*request) error {
	return map[string]func(*request) error{
		"GET /{$}": showCluster, "POST /switch": switchMaster, "GET /names": suggestNames,

		"GET /messages": browseMessages, "GET /message": showMessage, "GET /message/body": downloadBody,
		"GET /find": findMessages, "GET /timers": showTimers, "GET /transactions": showTransactions,
		"POST /message/redeliver": redeliverMessage,

		"GET /dead": showDeadLetterGroups, "GET /dead/group": showDeadLetters,
		"GET /dead/export": exportDeadLetters, "POST /dead/resend": resendDeadLetters,
		"POST /dead/dismiss": dismissDeadLetters, "GET /job": showJob, "POST /job/stop": stopJob,

		"GET /users": showUsers, "POST /users": createUser,
		"GET /user": showUser, "POST /user": updateUser, "POST /user/delete": deleteUser,
		"POST /rule": saveRule, "POST /rule/delete": deleteRule,

		"GET /login": showLogin, "POST /login": logIn, "POST /logout": logOut,
		"GET /groups": showGroups, "GET /group": showGroup, "GET /client": showClient,
		"GET /group/edit": editGroup, "POST /group/edit": saveGroup, "POST /group/delete": deleteGroup,
		"GET /reset": previewReset, "POST /reset": resetOffsets, "POST /group/dismiss": dismissMissed,
		"GET /group/unsubscribe": chooseSubscription, "POST /group/unsubscribe": unsubscribe,

		"GET /topics": showTopics, "GET /topic": showTopic, "POST /topic/send": sendMessage,
		"GET /topic/edit": editTopic, "POST /topic/edit": saveTopic, "POST /topic/delete": deleteTopic,

		"GET /lite": showLiteTopics, "GET /producers": showProducers,
		"GET /brokers": showBrokerGroups, "GET /disks": showDisks, "GET /config": showConfiguration,

		"GET /quotas": showQuotas, "POST /quotas": saveQuota, "GET /history": showChanges,
		"GET /restore": previewRestore, "POST /restore": restoreDeletion,
	}
}

// New binds the port. The caller must call Run.
func New(cfg Config) (*Server, error) {
	if len(cfg.Admin.NameServers) == 0 {
		return nil, cluster.ErrNoNameServer
	}
	listener, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return nil, err
	}
	reachable := len(cfg.Hosts) > 0 || !listener.Addr().(*net.TCPAddr).IP.IsLoopback()
	if reachable && !cfg.Open {
		cfg.RequireLogin = true
	}
	if reachable && !cfg.RequireLogin {
		cfg.Log.Warn("the console is open: anyone who reaches it can use it without a login")
	}
	host, _, _ := net.SplitHostPort(cfg.Listen)
	cfg.Hosts = append([]string{"localhost", host}, cfg.Hosts...)
	if cfg.TLS != nil {
		listener = tls.NewListener(listener, cfg.TLS)
	}
	s := &Server{cfg: cfg, listener: listener, clock: cmp.Or[clock.Clock](cfg.Clock, clock.Real{})}
	s.sessions.byToken = map[string]*session{}
	if !cfg.RequireLogin {
		s.sessions.anonymous = &session{}
	}
	return s, nil
}

// URL returns the address of the first page.
func (s *Server) URL() string {
	if s.cfg.TLS != nil {
		return "https://" + s.listener.Addr().String()
	}
	return "http://" + s.listener.Addr().String()
}

// RequiresLogin reports whether every page needs a login.
func (s *Server) RequiresLogin() bool { return s.cfg.RequireLogin }

// Handler returns the handler of all pages.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /assets/", http.FileServerFS(assets))
	for pattern, handler := range routes() {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, handler) })
	}
	return s.guard(mux)
}

// Run serves until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	server := &http.Server{Handler: s.Handler(), ReadTimeout: readTimeout, IdleTimeout: idleTimeout}
	defer s.jobs.close()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		s.sessions.expire(ctx, s.clock)
		return server.Close()
	})
	group.Go(func() error { return server.Serve(s.listener) })
	if err := group.Wait(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// guard refuses requests that another site makes through the operator's browser.
func (s *Server) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", contentPolicy)
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Referrer-Policy", "same-origin")
		w.Header().Set("Cache-Control", "no-store")
		// DNS rebinding needs a name, so any IP address is safe.
		host := (&url.URL{Host: r.Host}).Hostname()
		named := slices.ContainsFunc(s.cfg.Hosts, func(name string) bool { return strings.EqualFold(name, host) })
		origin := r.Header.Get("Origin")
		samePlainOrigin := r.TLS == nil && origin == "http://"+r.Host
		sameOrigin := origin == "https://"+r.Host || samePlainOrigin
		needsOrigin := origin != "" || r.Method == http.MethodPost
		switch {
		case !named && net.ParseIP(host) == nil:
			http.Error(w, "unknown host name; allow it with -host", http.StatusForbidden)
		case !sameOrigin && needsOrigin:
			http.Error(w, "the request does not come from a page of the console", http.StatusForbidden)
		default:
			r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
			next.ServeHTTP(w, r)
		}
	})
}

func (s *Server) serve(w http.ResponseWriter, req *http.Request, handler func(*request) error) {
	if panics.Contain(s.cfg.Log, func() { s.answer(w, req, handler) }) != nil {
		panic(http.ErrAbortHandler) // It closes the connection, so that a part of a page is not taken for the whole.
	}
}

func (s *Server) answer(w http.ResponseWriter, req *http.Request, handler func(*request) error) {
	r := &request{server: s, w: w, http: req, ctx: req.Context(), status: http.StatusOK}
	r.browser = browserOf(req)
	if req.Method == http.MethodPost { // One that is carried out redirects, or sets the status itself.
		r.status = http.StatusUnprocessableEntity
	}
	r.Lang = chooseLanguage(w, req)
	r.chooseZone()
	r.session = r.findSession()
	transport := &failFastTransport{next: s.cfg.Admin.Transport}
	if r.session != nil {
		r.User = r.session.credentials.AccessKey
		r.admin = r.client(r.session.credentials, transport)
	} else if req.URL.Path != "/login" {
		r.demandLogin()
		return
	}
	r.noteDone()
	err := req.ParseForm()
	if err == nil {
		if !slices.Contains(withoutSums, req.URL.Path) {
			r.noteAbsentGroups()
		}
		err = handler(r)
		r.noteScope()
	}
	hasOutcome := r.responded || err != nil
	if req.Method == http.MethodPost && hasOutcome {
		r.audit(err)
	}
	isRefused := transport.refused.Load() || adminclient.Code(err) == code.NoPermission
	if isRefused && r.hasLostPassword() {
		r.demandLogin()
	} else if !r.responded {
		r.render(err)
	}
}

// client returns an admin client that acts for the sender of a request. Behind a login it states the
// browser's address, so that a user does not get the rights that it has only at the console's.
func (r *request) client(credentials auth.Credentials, transport adminclient.Transport) *adminclient.Client {
	s := r.server
	cfg := s.cfg.Admin
	if s.sessions.anonymous == nil {
		cfg.Origin = r.browser
	}
	cfg.Credentials = credentials
	cfg.Transport = transport
	client := adminclient.New(cfg)
	client.Cluster = s.cfg.Cluster
	return client
}

package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
)

// request is an HTTP request and the page that is being built for it.
type request struct {
	page
	server    *Server
	w         http.ResponseWriter
	http      *http.Request
	ctx       context.Context
	browser   string   // See browserOf.
	session   *session // Nil only on the login page.
	admin     *adminclient.Client
	absent    []adminclient.Broker // The broker groups without a master.
	terms     change.Terms         // Those of the question that the handler is about to ask.
	attempted bool                 // The handler has sent its change to the cluster.
	done      string               // It replaces the 1 of the parameter "done".
	responded bool                 // The response is not a page, and has been written.
	status    int                  // The status of a page without an error.
	invalid   error                // The first malformed parameter.
}

// raw returns a parameter exactly as it was given.
func (r *request) raw(name string) string { return r.http.Form.Get(name) }

func (r *request) text(name string) string { return strings.TrimSpace(r.raw(name)) }

// number returns a required parameter. The caller must check r.invalid.
func (r *request) number(name string, low, high int64) int64 {
	n, err := strconv.ParseInt(r.text(name), 10, 64)
	if err != nil || n < low || n > high {
		const text = "The value of %s must be a number from %d to %d."
		r.invalid = cmp.Or(r.invalid, r.refuse(name, text, name, low, high))
	}
	return n
}

func (r *request) errorf(format label, args ...any) error { return errors.New(r.T(format, args...)) }

// matches applies the filter of a list to a name.
func (r *request) matches(name string) bool {
	return strings.Contains(strings.ToLower(name), strings.ToLower(r.text("q")))
}

// href builds a URL from a path and alternating names and values.
func href(path string, pairs ...any) string {
	query := url.Values{}
	for pair := range slices.Chunk(pairs, 2) {
		if value := fmt.Sprint(pair[1]); value != "" {
			query.Set(fmt.Sprint(pair[0]), value)
		}
	}
	return strings.TrimSuffix(path+"?"+query.Encode(), "?")
}

// hrefWith returns the URL of this page with some parameters changed, which are given as for href.
func (r *request) hrefWith(pairs ...any) string {
	if r.http.Method == http.MethodPost {
		return href("/", pairs...)
	}
	query := r.http.URL.Query()
	for _, once := range []string{"done", "lang", "zone"} {
		query.Del(once)
	}
	for pair := range slices.Chunk(pairs, 2) {
		name := fmt.Sprint(pair[0])
		query.Set(name, fmt.Sprint(pair[1]))
		if query.Get(name) == "" {
			query.Del(name)
		}
	}
	return strings.TrimSuffix(r.http.URL.Path+"?"+query.Encode(), "?")
}

// These values of the parameter "done" say more than 1 does.
const (
	donePending  = "2" // A broker group takes the change over later.
	doneServers  = "3" // The servers sign as the user that was changed.
	doneSwitched = "4" // The parameters "broker" and "id" name the new master.
)

// noteDone confirms the change from which the browser was sent here.
func (r *request) noteDone() {
	query := r.http.URL.Query()
	switch query.Get("done") {
	case "":
	case donePending:
		r.notify(good, "Done. The broker groups that are down will take the change over before serving again.", "")
	case doneServers:
		const text = "Done, but the servers sign as this user, and now stop working together. Undo the change."
		r.notify(caution, text, "")
	case doneSwitched:
		id, _ := strconv.Atoi(query.Get("id"))
		r.notify(good, "Done.", r.T("Replica #%d is the master of %s.", id, abbreviate(query.Get("broker"))))
	default:
		r.notify(good, "Done. Lists can take a moment to follow.", "")
	}
}

// redirect takes the outcome of a change. It sends the browser to target, unless err is set.
func (r *request) redirect(err error, target string) error {
	r.attempted = true
	if err == nil {
		target = strings.Replace(target, "done=1", "done="+cmp.Or(r.done, "1"), 1)
		http.Redirect(r.w, r.http, target, http.StatusSeeOther)
		r.responded = true
	}
	return err
}

// localPath returns the page of this server that target names, or else "/". It builds the result from the
// parts that it has checked, because http.Redirect and browsers each read the raw text in their own way.
func localPath(target string) string {
	u, err := url.Parse(target)
	isPath := err == nil && strings.HasPrefix(target, "/") && !strings.HasPrefix(target, "//")
	if !isPath || strings.Contains(u.Path, `\`) {
		return "/"
	}
	page := url.URL{Path: path.Clean(u.Path), RawQuery: u.Query().Encode()}
	return page.String()
}

// beginDownload starts a response that the browser saves and never displays.
func (r *request) beginDownload(fileName string) {
	r.w.Header().Set("Content-Type", "application/octet-stream")
	r.w.Header().Set("Content-Disposition", "attachment; filename="+fileName)
	r.responded = true
}

func (r *request) audit(err error) {
	fields := []zap.Field{zap.String("by", r.User), zap.String("from", r.http.RemoteAddr), zap.Error(err)}
	for _, name := range []string{"broker", "topic", "group", "user", "resource", "subject", "position"} {
		if value := r.text(name); value != "" {
			fields = append(fields, zap.String(name, abbreviate(value)))
		}
	}
	r.server.cfg.Log.Info(r.http.Pattern, fields...)
}

// dataRoster precedes the question of a change that takes its brokers from a topic's route. That
// lacks the broker groups without a master, so it warns of them. It returns what judges the
// outcome.
func (r *request) dataRoster(topic string) (conclude func(error) error, _ error) {
	if r.text("broker") != "" {
		return func(err error) error { return err }, nil
	}
	roster, err := r.admin.TopicRoster(r.ctx, topic)
	if err != nil {
		return nil, err
	}
	for _, b := range roster.Missing {
		r.warnOf("%s has no master, so nothing changes there.", b.Name)
	}
	return roster.Conclude, nil
}

// gather asks all targets concurrently and yields the successes in order. Failures become warnings.
func gather[K, V any](r *request, targets []K, ask func(K) (V, error)) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		results := make([]V, len(targets))
		errs := make([]error, len(targets))
		cluster.Parallel(targets, func(i int, target K) { results[i], errs[i] = ask(target) })
		for i, target := range targets {
			r.warn(errs[i])
			if errs[i] == nil && !yield(target, results[i]) {
				return
			}
		}
	}
}

// askEach is gather for a request that takes only the address of a broker.
func askEach[V any](
	r *request, brokers []adminclient.Broker, ask func(ctx context.Context, addr string) (V, error),
) iter.Seq2[adminclient.Broker, V] {
	return gather(r, brokers, func(b adminclient.Broker) (V, error) { return ask(r.ctx, b.Addr) })
}

// askEachAbout is askEach for a request that also takes a name.
func askEachAbout[V any](
	r *request, brokers []adminclient.Broker, ask func(ctx context.Context, addr, name string) (V, error), name string,
) iter.Seq2[adminclient.Broker, V] {
	return gather(r, brokers, func(b adminclient.Broker) (V, error) { return ask(r.ctx, b.Addr, name) })
}

// ignoring returns err unless it has one of the response codes.
func ignoring(err error, codes ...code.Response) error {
	if slices.Contains(codes, adminclient.Code(err)) {
		return nil
	}
	return err
}

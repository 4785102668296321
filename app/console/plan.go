package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/admin/serverconf"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// editor returns what changes the broker group of the parameter "broker", or else all of them.
func (r *request) editor() (*change.Editor, error) {
	roster, err := r.admin.Roster(r.ctx, r.admin.Cluster)
	if err != nil {
		return nil, err
	}
	e := &change.Editor{Client: r.admin, Policy: change.Castor, Roster: roster}
	name := r.text("broker")
	if name == "" {
		r.notePending(roster)
		return e, nil
	}
	groups := roster.Groups()
	i := adminclient.IndexOf(groups, name)
	if i < 0 {
		return nil, r.errorf("There is no broker %s.", name)
	}
	e.Only = &groups[i]
	return e, e.Only.Masterless()
}

// notePending makes the page after a change name the broker groups that are down.
func (r *request) notePending(roster *adminclient.Roster) {
	if len(roster.Missing) > 0 {
		r.done = donePending
	}
}

// edit makes a change with editor.
func (r *request) edit(apply func(*change.Editor) error) error {
	e, err := r.editor()
	if err != nil {
		return err
	}
	return apply(e)
}

// say returns a sentence of the planner in the viewer's language.
func (p *page) say(s planner.Sentence) string {
	args := slices.Clone(s.Args)
	for i, arg := range args {
		switch arg.(type) {
		case error, planner.Clause:
			args[i] = p.sentence(fmt.Sprint(arg))
		}
	}
	return p.withCode(label(s.Format), args...)
}

// acceptedField lists the harm that a person has seen.
const acceptedField = "accepted"

// unacceptable has the refusals that no person can accept.
var unacceptable = []planner.Rule{
	planner.Invalid, planner.Unsupported, planner.StaticQueues, planner.MovesValues, planner.OtherCluster,
}

// approved reports whether a reviewed plan may be written. If not, it fails, or shows the findings
// with a question. A form's harmful change needs the answer to a page that has shown just those
// refusals.
func (r *request) approved(plan *planner.Plan, exists bool, question label, name string) (bool, error) {
	var rules []string
	for _, f := range plan.Refusals {
		if slices.Contains(unacceptable, f.Rule) {
			return false, r.refusalOf(f)
		}
		rules = append(rules, string(f.Rule))
		r.terms.State(f.Rule)
	}
	for _, f := range plan.Refusals {
		r.notify(bad, "This change does harm:", r.say(f.Text))
	}
	for _, f := range plan.Warnings {
		r.notify(caution, "Note:", r.say(f.Text))
	}
	if len(rules) == 0 {
		needsAnswer := exists || r.shown() != nil
		return !needsAnswer || r.confirmed("Save", question, name), nil
	}
	var err error
	if shown := strings.Join(rules, ","); r.http.PostForm.Get(acceptedField) != shown {
		if r.http.PostForm.Has(confirmedField) && r.shown() == nil {
			err = r.errorf("The confirmation does not cover this harm.")
		}
		r.http.PostForm.Del(confirmedField)
		r.http.PostForm.Set(acceptedField, shown)
		r.http.Form.Set(acceptedField, shown)
	}
	return r.confirmed("Save anyway", "Nothing has been saved. Save %q in spite of this?", name), err
}

// refusalOf blames the field of a finding, if it has one.
func (r *request) refusalOf(f planner.Finding) error {
	switch {
	case f.Rule == planner.StaticQueues, f.Rule == planner.MovesValues:
		return fieldError{"write", r.say(f.Text)}
	case slices.Contains(f.Path, schema.KeepFor):
		return fieldError{"keepFor", r.say(f.Text)}
	}
	return sentenceError(r.say(f.Text))
}

// noteOverrides says which settings are not in force.
func (p *page) noteOverrides(overrides []planner.Sentence) {
	for _, s := range overrides {
		p.notify(caution, "Note:", p.say(s))
	}
}

// presentGroup returns what some brokers know of a consumer group.
func (r *request) presentGroup(brokers []adminclient.Broker, name string) *planner.Cluster {
	present := &planner.Cluster{}
	for b, table := range askEachAbout(r, brokers, r.admin.OneGroup, name) {
		present.Add(b, table)
	}
	present.ReadMembers(r.ctx, r.admin, name)
	return present
}

// noteGroupOverrides is for pages that do not show a consumer group's settings. It leaves out what is
// true of the defaults too.
func (r *request) noteGroupOverrides(brokers []adminclient.Broker, name string) {
	var usual body.SubscriptionGroupConfig
	usual.SetDefaults()
	present := r.presentGroup(brokers, name)
	r.noteOverrides(planner.Added(planner.GroupOverrides(usual, present.Members[name]), present.OverridesOfGroup(name)))
}

// noteSavedGroup notes the overrides of a consumer group on the list to which saveGroup leads.
func (r *request) noteSavedGroup() {
	if name := r.text("q"); name != "" && r.text("done") != "" {
		brokers, err := r.masters()
		r.warn(err)
		r.noteGroupOverrides(brokers, name)
	}
}

// noteProxyOverrides names the proxies that do not follow the brokers' limits.
func (r *request) noteProxyOverrides(brokers []serverconf.Server) {
	masters, err := r.masters()
	r.warn(err)
	var addrs []string
	for _, b := range masters {
		addrs = append(addrs, b.Addr)
	}
	proxies, err := r.admin.RunningProxies(r.ctx, addrs)
	r.warn(ignoring(err, code.RequestCodeNotSupported))
	for _, setting := range planner.FollowedSettings {
		overrides, _ := planner.ProxyOverrides(proxies, setting, serverconf.Largest(brokers, setting))
		r.noteOverrides(overrides)
	}
}

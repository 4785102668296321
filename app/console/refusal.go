package console

import (
	"errors"
	"net/http"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
)

// fieldError is the refusal of what was typed into one field. Its sentence is translated.
type fieldError struct{ name, sentence string }

func (e fieldError) Error() string { return e.sentence }

// refuse returns the refusal of a field.
func (r *request) refuse(name string, format label, args ...any) error {
	return fieldError{name, r.T(format, args...)}
}

// blame makes err, unless it is nil, the refusal of a field.
func (r *request) blame(name string, err error) error {
	if err == nil {
		return nil
	}
	return fieldError{name, r.sentence(err.Error())}
}

// typedForms builds, by the path to which it is sent, each form whose handler does not show it.
var typedForms = map[string]func(*request) *form{
	"/topic/edit": (*request).sentTopicForm, "/group/edit": (*request).sentGroupForm,
	"/users": (*request).newUserForm, "/user": (*request).sentUserForm, "/rule": (*request).ruleForm,
	"/quotas": (*request).quotaForm, "/group/unsubscribe": (*request).unsubscribeForm,
	"/message/redeliver": (*request).sentRedeliverForm,
}

// addWayOn gives a POST that has failed its form again, with all that was typed but a password. A
// confirmed one without such a form can be repeated, under the terms of its question.
func (r *request) addWayOn() {
	isAsking := slices.ContainsFunc(r.Blocks, func(b block) bool { return b.Question != "" })
	if r.http.Method != http.MethodPost || r.session == nil || isAsking {
		return
	}
	if build := typedForms[r.http.URL.Path]; build != nil {
		f := build(r)
		for i, field := range f.Fields {
			if field.Type != "password" && r.http.Form.Has(field.Name) {
				f.Fields[i] = field.withValue(r.raw(field.Name))
			}
		}
		r.Blocks = slices.Insert(r.Blocks, 0, block{Form: f})
	} else if r.shown() != nil {
		r.add(block{Form: r.repeatForm("Try again")})
	}
}

// markField puts the sentence of a fieldError beside its field, and reports whether the page has
// that.
func (p *page) markField(err error) bool {
	refusal, _ := errors.AsType[fieldError](err)
	for _, b := range p.Blocks {
		if b.Form == nil {
			continue
		}
		for i, f := range b.Form.Fields {
			if f.Name == refusal.name && f.Type != "hidden" {
				b.Form.Fields[i].Error = refusal.sentence
				return true
			}
		}
	}
	return false
}

// failure returns the notice of a request that has ended with err. It calls no change failed that
// may have been made.
func (r *request) failure(err error) notice {
	if r.markField(err) {
		return notice{bad, "Please correct the marked field.", ""}
	}
	detail := r.sentence(err.Error())
	if own, ok := errors.AsType[sentenceError](err); ok {
		detail = string(own)
	}
	switch {
	case r.attempted && adminclient.IsMadeInPart(err):
		return notice{bad, "The change was made only in part.", detail}
	case r.attempted && adminclient.IsUnconfirmed(err):
		return notice{bad, "The change was not confirmed. The history shows whether it was made.", detail}
	}
	return notice{bad, "The request failed.", detail}
}

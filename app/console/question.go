package console

import (
	"encoding/json"
	"net/url"
	"slices"

	"github.com/castor-mq/castor/app/admin/change"
)

// These fields carry the answer to a question. A script sends only the first, and so confirms
// whatever the change costs.
const (
	confirmedField = "confirmed"
	shownField     = "shown"
)

// An argument of a question is a fact, unless it has one of these types.
type (
	count  int64 // It may have shrunk when the answer arrives.
	figure int64 // The handler has stated its terms.
)

// shown returns the terms of the question that the request answers, or nil. Damaged ones cover
// nothing.
func (r *request) shown() *change.Terms {
	if !r.http.PostForm.Has(shownField) {
		return nil
	}
	terms := new(change.Terms)
	if json.Unmarshal([]byte(r.http.PostForm.Get(shownField)), terms) != nil {
		return new(change.Terms)
	}
	return terms
}

// isCovered reports whether r.terms are those that were shown, if any were. If not, it says so.
func (r *request) isCovered() bool {
	remark := r.terms.Review(r.shown()).Remark()
	if remark != "" {
		r.notify(caution, label(remark), "")
	}
	return remark == ""
}

// termsField returns the field that brings r.terms back with the answer.
func (r *request) termsField() field {
	text, _ := json.Marshal(&r.terms) // They hold only texts and numbers.
	return hidden(shownField, string(text))
}

// confirmed reports whether the user has confirmed the change as it is planned now. If not, it
// shows the question. Its terms are the question itself, and what the handler has added to r.terms.
func (r *request) confirmed(action label, question label, args ...any) bool {
	r.Title = r.T(action)
	r.terms.State(question)
	for _, arg := range args {
		switch n := arg.(type) {
		case figure:
		case count:
			r.terms.Count(int64(n))
		default:
			r.terms.State(arg)
		}
	}
	if r.isCovered() && r.http.PostForm.Has(confirmedField) {
		return true
	}
	f := r.repeatForm(action, confirmedField, shownField)
	f.Fields = append(f.Fields, hidden(confirmedField, "yes"), r.termsField())
	r.add(block{Question: r.T(question, args...), Form: f})
	return false
}

// warnOf adds to a question a warning that its answer must have seen.
func (r *request) warnOf(text label, args ...any) {
	r.terms.State(text, args)
	r.notify(caution, "Note:", r.T(text, args...))
}

// repeatForm returns a form that sends this request again, without some fields.
func (r *request) repeatForm(submit label, without ...string) *form {
	f := postForm(r.http.URL.RequestURI(), submit)
	for name := range r.http.PostForm {
		if !slices.Contains(without, name) && name != backField {
			f.Fields = append(f.Fields, hidden(name, r.raw(name)))
		}
	}
	f.Danger = true
	f.Cancel = "/"
	if back := r.http.PostForm.Get(backField); back != "" {
		f.Cancel = localPath(back)
	} else if from, err := url.Parse(r.http.Referer()); err == nil && from.RequestURI() != f.Action {
		f.Cancel = localPath(from.RequestURI())
	} else if _, isPage := routes()["GET "+r.http.URL.Path]; isPage {
		f.Cancel = localPath(f.Action)
	}
	f.Fields = append(f.Fields, hidden(backField, f.Cancel))
	return f
}

// backField keeps the page before the first question, to which Cancel leads from a repeated one
// too.
const backField = "back"

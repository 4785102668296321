package console

import (
	"cmp"
	"encoding/json"

	"github.com/castor-mq/castor/app/admin/content"
)

// maxSearchedBytes is the part of a body that a filter searches. It is the brokers' usual limit.
const maxSearchedBytes = 4 << 20

const (
	conditionExample = "body.customer = 'alice' AND body.items[*].price > 20"
	conditionNote    = "A plain name, such as TAGS, is a property. A JSON field is body.customer.id or body.items[0]."
	operatorNote     = "The operators are = <> < > BETWEEN, IN, IS NULL, CONTAINS, STARTSWITH, NOT, AND and OR."
)

// search is the filter of a request, and what it has examined. A long search takes many requests,
// each of bounded work. Each passes the exported fields on in the parameter "seen", so the console
// keeps nothing, and a search ends when the browser stops asking.
type search struct {
	content.Tally
	Incomplete bool // The search has begun without some queues, and so never reads them.

	filter *content.Filter
}

// search reads the parameters. The caller must check r.invalid.
func (r *request) search() *search {
	s := &search{}
	if seen := r.raw("seen"); seen != "" && json.Unmarshal([]byte(seen), s) != nil {
		r.invalid = cmp.Or(r.invalid, r.errorf("The position in this link is damaged. Search again."))
	}
	var err error
	s.filter, err = content.NewFilter(r.text("where"), r.raw("text"), maxSearchedBytes)
	if err != nil {
		r.invalid = cmp.Or(r.invalid, r.errorf("The condition is not valid: %s", r.sentence(err.Error())))
	}
	return s
}

func (s *search) String() string {
	text, _ := json.Marshal(s) // Numbers always encode.
	return string(text)
}

func (r *request) isFiltered() bool { return r.text("where")+r.raw("text")+r.text("tag") != "" }

// reportGaps says what this request and the earlier ones of its search have left out.
func (r *request) reportGaps(s *search) {
	if s.Incomplete && !r.incomplete {
		r.warn(r.errorf("A broker group did not answer when this search began."))
	}
	for _, gap := range s.filter.Gaps(s.Tally) {
		r.notify(caution, "Not searched:", r.sentence(gap))
	}
	for _, hint := range s.filter.Hints(s.Tally) {
		r.notify(caution, "Check the condition:", r.sentence(hint))
	}
}

func (r *request) conditionField() field {
	f := input("search", "Condition on properties and JSON fields (SQL92)", "where", r.text("where"))
	f.Example = conditionExample
	f.Note = r.join(r.T(conditionNote), r.T(operatorNote))
	return f
}

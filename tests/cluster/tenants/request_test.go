package tenants

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/auth"
)

// request is what the first team sends at any door.
type request struct {
	serial int64
	kind   *kind
	door   door
	user   string // It is "" for a request without a signature.
	// head has the fields of a header or a form, or the metadata of gRPC.
	head, body *value
	flag       int32
	isBinary   bool
	// width is the number of fields up to which the header is filled, and oddName the name of a further one.
	width   int
	oddName string
	// scene holds the names and the message that the request was about before its deviations.
	scene facts
	// isOrdinary says that it has no deviation, and none of the other team's names.
	isOrdinary bool
	// result is that of its first sending, if that has come within the usual wait.
	result result
}

func (r *request) clone() *request {
	c := *r
	c.head, c.body = r.head.clone(), r.body.clone()
	return &c
}

func (r *request) parts() []*value { return append(r.head.parts(), r.body.parts()...) }

// names reports whether any text of the request is the given one.
func (r *request) names(text string) bool {
	return slices.ContainsFunc(r.parts(), func(v *value) bool { return v.text == text })
}

func (r *request) isSend() bool { return r.kind.isSend() }

// size estimates the number of bytes.
func (r *request) size() int { return r.head.size() + r.body.size() }

// usualWait is how long a sender waits for the answer before it goes on. A later answer is still judged.
func (r *request) usualWait() time.Duration {
	mayBeHeld := slices.ContainsFunc(r.parts(), func(v *value) bool { return v.role == pollTime && v.text != "0" })
	switch {
	case r.flag != 0:
		return 0
	case mayBeHeld:
		return 30 * time.Millisecond
	}
	return 300 * time.Millisecond
}

func (r *request) credentials() auth.Credentials {
	if r.user == "" {
		return auth.Credentials{}
	}
	return login(r.user)
}

func (r *request) frame() frame {
	const signatureFields = 2
	f := frame{code: int32(r.kind.code), flag: r.flag, isBinary: r.isBinary}
	for _, item := range r.head.items {
		f.fields = append(f.fields, field{item.name, item.flat()})
	}
	if r.oddName != "" {
		f.fields = append(f.fields, field{name: r.oddName})
	}
	for i := len(f.fields) + signatureFields; i < r.width; i++ {
		f.fields = append(f.fields, field{name: "f" + strconv.Itoa(i)})
	}
	if r.body != nil {
		f.body = []byte(r.body.flat())
	}
	return f.signed(r.credentials())
}

func (r *request) String() string {
	text := fmt.Sprintf("request %d: %s at %s as %q, header %v, body %v", r.serial, r.kind.name, r.door, r.user,
		r.head, r.body)
	if r.flag != 0 {
		text += fmt.Sprintf(", flag %d", r.flag)
	}
	if r.width > 0 {
		text += fmt.Sprintf(", filled up to %d fields", r.width)
	}
	if r.oddName != "" {
		text += ", with a field named " + abbreviate(r.oddName)
	}
	return text
}

// result is a class of answers. A greater one has got further into the server.
type result int

const (
	unanswered result = iota
	unsupported
	forbidden
	malformed
	declined // The handler has understood the request, and has not carried it out.
	served
)

// reply is what a door has answered.
type reply struct {
	result result
	text   string // It is the status, for a report.
	data   []byte // These are all bytes that the first team has got.
	// learned describes a message that the first team has sent or received.
	learned facts
}

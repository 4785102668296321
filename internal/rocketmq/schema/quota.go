package schema

import (
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// QuotaSubjects lists the types of subjects that can have quotas.
var QuotaSubjects = [...]string{"User", "Topic", "Group"}

// kindsOf lists the quotas of each type: all for a user, the rates for a topic, those of reading for a group.
var kindsOf = [len(QuotaSubjects)][]string{adminext.QuotaKinds[:], adminext.QuotaKinds[:4], adminext.QuotaKinds[2:4]}

const maxSubjectLen = 255

// ParseQuotaSubject splits Type:name, and returns the index of the type in QuotaSubjects.
func ParseQuotaSubject(text string) (_ int, name string, _ error) {
	typeName, name, _ := strings.Cut(text, ":")
	i := slices.IndexFunc(QuotaSubjects[:], func(n string) bool { return strings.EqualFold(n, typeName) })
	odd := func(r rune) bool { return r < ' ' || r == '*' }
	if i < 0 || name == "" || len(name) > maxSubjectLen || name != strings.TrimSpace(name) ||
		strings.ContainsFunc(name, odd) {
		return 0, "", fmt.Errorf("the subject %.300q is not User:name, Topic:name or Group:name, without a wildcard",
			text)
	}
	return i, name, nil
}

// ValidateQuota returns an error unless a broker accepts q.
func ValidateQuota(q adminext.Quota) error {
	t, _, err := ParseQuotaSubject(q.Subject)
	if err != nil {
		return err
	}
	if len(q.Limits) == 0 {
		return fmt.Errorf("no quota of %s is given; the update must name at least one limit", q.Subject)
	}
	for kind, limit := range q.Limits {
		unfitForSubject := limit != 0 && !slices.Contains(kindsOf[t], kind)
		if !slices.Contains(adminext.QuotaKinds[:], kind) || unfitForSubject {
			return fmt.Errorf("%s cannot have the quota %.40q, only %s", q.Subject, kind,
				strings.Join(kindsOf[t], ", "))
		}
		if limit < 0 {
			return fmt.Errorf("the quota %s of %s is negative; 0 removes it", kind, q.Subject)
		}
	}
	return nil
}

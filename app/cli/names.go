package cli

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
)

// SplitList splits a list at each of the separators, trims its items and omits the empty ones.
func SplitList(text, separators string) (items []string) {
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(separators, r) }) {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// CheckName fails for a name that no topic or consumer group can have. The name of an LMQ, and of its
// group, may have any characters.
func CheckName(name string) error {
	if name == "" {
		return errors.New("the name is empty; give a topic or consumer group")
	}
	ordinary, _, _ := strings.Cut(name, rocketmq.LMQPrefix)
	for _, r := range ordinary {
		isRetrySeparator := r == '+' && message.IsRetryTopic(name)
		if rocketmq.IllegalInName(r) && !isRetrySeparator {
			return fmt.Errorf("%.300q has the character %q, but a name has only letters, digits and %%|_-", name, r)
		}
	}
	return nil
}

// CheckResource fails for a resource of a rule, or a subject of a quota, that can match nothing, such as
// a list with a wrong separator. It leaves the form Type:name and the wildcard to the broker.
func CheckResource(text string) error {
	kind, name, _ := strings.Cut(strings.TrimSpace(text), ":")
	if name = strings.TrimSuffix(name, "*"); name == "" {
		return nil
	}
	var err error
	switch kind = strings.ToLower(strings.TrimSpace(kind)); {
	case kind == "topic" || kind == "group":
		err = CheckName(name)
	case kind != "user" && strings.ContainsFunc(name, isSeparator):
		err = fmt.Errorf("%.300q is not one name of an ACL resource, because it contains a separator", name)
	}
	if err != nil {
		return fmt.Errorf("%.300q can match nothing: %w", text, err)
	}
	return nil
}

// isSeparator reports whether people write a character between the items of a list.
func isSeparator(r rune) bool {
	return unicode.IsSpace(r) || strings.ContainsRune(",;|，；｜、", r)
}

// ParseTags reads a filter such as "Paid || Sent", and returns no tags for one that takes all messages.
// It refuses a tag that looks like a list, a pattern or SQL, unless the filter ends with "||".
func ParseTags(text string) ([]string, error) {
	text = strings.TrimSpace(text)
	tags, err := filter.ParseTags(text)
	if err != nil {
		return nil, err
	}
	if !tags.All() && len(tags.Names()) == 0 {
		return nil, errors.New("there is no tag between the separators of the filter")
	}
	odd := func(r rune) bool {
		return isSeparator(r) || !unicode.IsGraphic(r) || strings.ContainsRune(`*&=<>'"‘’“”`, r)
	}
	for _, tag := range tags.Names() {
		if i := strings.IndexFunc(tag, odd); i >= 0 && !strings.HasSuffix(text, "||") {
			r, _ := utf8.DecodeRuneInString(tag[i:])
			return nil, fmt.Errorf("%.300q is one tag with the character %q; "+
				"separate tags with ||, or end the filter with || if that tag is meant", tag, r)
		}
	}
	return tags.Names(), nil
}

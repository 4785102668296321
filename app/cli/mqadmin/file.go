package mqadmin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/base/printable"
)

// safeFileName makes a name chosen by a client safe to use as one element of a path.
func safeFileName(name string) string {
	safe := strings.Map(func(r rune) rune {
		if r == ' ' || r == '/' || r == '\\' || printable.IsControl(r) {
			return '_'
		}
		return r
	}, name)
	if strings.Trim(safe, ".") == "" || len(safe) > 200 {
		safe = fmt.Sprintf("x%x", safe[:min(len(safe), 64)])
	}
	return safe
}

// passedOver lists the members of Apache RocketMQ's exports and configuration files that describe
// their origin.
var passedOver = []string{"dataVersion", "rocketmqVersion", "@type"}

// decodeFile decodes the JSON of a file, and warns once of each name that has no effect.
func (t *tool) decodeFile(path string, data []byte, v any) error {
	const maxWarnings = 20
	var unknown []string
	note := func(name string, known []string) {
		if slices.Contains(passedOver, name) || slices.Contains(unknown, name) || len(unknown) > maxWarnings {
			return
		}
		if unknown = append(unknown, name); len(unknown) > maxWarnings {
			t.warnf("%s has more unknown members", path)
		} else {
			t.warnf("%s: the unknown member %.80q has no effect%s", path, name, memberHint(name, known))
		}
	}
	if err := fastjson.UnmarshalNoting(data, v, note); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// memberHint suggests the nearest member, or else lists all.
func memberHint(name string, known []string) string {
	slices.Sort(known)
	return cmp.Or(nearest.Hint(name, known), "; the members are "+strings.Join(known, ", "))
}

// checkEntry fails if an entry of a list, counted from 0, has a name that no broker takes.
func checkEntry(path string, i int, name string) error {
	if err := cli.CheckName(name); err != nil {
		return fmt.Errorf("cannot apply the file %s, entry %d: %w", path, i+1, err)
	}
	return nil
}

// decodeList decodes a file with a non-empty JSON array. It also decodes each entry as a W, in which the
// caller finds members as they are written, without the defaults of T.
func decodeList[T, W any](t *tool, path string, data []byte) (list []T, written []W, err error) {
	if err := t.decodeFile(path, data, &list); err != nil {
		return nil, nil, err
	}
	if len(list) == 0 {
		return nil, nil, fmt.Errorf("the file %s lists nothing: it needs a topic or consumer group to update", path)
	}
	err = fastjson.UnmarshalTrusted(data, &written)
	return list, written, err
}

package adminclient

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting/body"
)

// Difference is a setting that is not the same on all groups of brokers.
type Difference struct {
	Key
	Missing []string `json:"missing,omitempty"` // The groups that lack the setting.
	Fields  []string `json:"fields,omitempty"`  // How it differs among the others. No password is shown.
}

// String describes the difference in one line.
func (d Difference) String() string {
	parts := slices.Clone(d.Fields)
	if len(d.Missing) > 0 {
		parts = append(parts, "not on "+strings.Join(d.Missing, ", "))
	}
	return d.Key.String() + ": " + strings.Join(parts, "; ")
}

// Compare returns the differences between groups, in the order of SortedKeys. It leaves a group out
// for a kind that it did not tell, and for the settings of a topic that it does not have.
func Compare(groups []*Settings) (differences []Difference) {
	found := map[Key]*Difference{}
	for _, s := range groups {
		for key := range s.Values {
			if _, seen := found[key]; !seen {
				found[key] = compareKey(groups, key)
			}
		}
	}
	maps.DeleteFunc(found, func(_ Key, d *Difference) bool { return d == nil })
	for _, key := range SortedKeys(found) {
		differences = append(differences, *found[key])
	}
	return differences
}

// Knows reports whether the group's value for key, or the lack of one, takes part in comparisons.
func (s *Settings) Knows(key Key) bool {
	hasTopic := key.Topic == "" || s.Values[TopicKey(key.Topic)] != nil
	return s.Unread[key.Kind] == nil && hasTopic
}

func compareKey(groups []*Settings, key Key) *Difference {
	var names, missing []string
	var values []any
	for _, s := range groups {
		if value, ok := s.Values[key]; ok && s.Knows(key) {
			names = append(names, s.Name)
			values = append(values, value)
		} else if s.Knows(key) {
			missing = append(missing, s.Name)
		}
	}
	fields := DifferingFields(names, values)
	if len(values) == 0 || len(fields)+len(missing) == 0 {
		return nil
	}
	return &Difference{key, missing, fields}
}

// DifferingFields describes how the values of one setting differ. Each belongs to the group of
// the same index.
func DifferingFields(groups []string, values []any) (lines []string) {
	if !slices.ContainsFunc(values, func(v any) bool { return !reflect.DeepEqual(v, values[0]) }) {
		return nil
	}
	byField := map[string][]string{}
	passwords := map[string]bool{}
	for i, value := range values {
		if u, ok := value.(body.UserInfo); ok && u.Password != "" {
			passwords[u.Password] = true
		}
		for field, text := range Fields(value) {
			if byField[field] == nil {
				byField[field] = slices.Repeat([]string{"unset"}, len(values))
			}
			byField[field][i] = text
		}
	}
	for _, field := range slices.Sorted(maps.Keys(byField)) {
		if texts := byField[field]; slices.Min(texts) != slices.Max(texts) {
			for i := range texts {
				texts[i] += " on " + groups[i]
			}
			lines = append(lines, field+" is "+strings.Join(texts, ", "))
		}
	}
	if len(passwords) > 1 {
		lines = append(lines, "the passwords differ")
	}
	return lines
}

// Fields returns the JSON text of each field of a setting that is set, except a password. The rules for
// one resource count as a field.
func Fields(value any) map[string]string {
	fields := map[string]string{}
	if u, ok := value.(body.UserInfo); ok {
		u.Password = ""
		value = u
	}
	acl, ok := value.(body.AclInfo)
	if !ok {
		flatten(fields, "", fastjson.Marshal(value))
	}
	rules := map[string][]string{}
	for _, p := range acl.Policies {
		for _, e := range p.Entries {
			field := fmt.Sprintf("%s %q", p.PolicyType, e.Resource)
			text := fmt.Sprint(e.Decision, " ", slices.Sorted(slices.Values(e.Actions)))
			if len(e.SourceIps) > 0 {
				text += fmt.Sprint(" from ", slices.Sorted(slices.Values(e.SourceIps)))
			}
			rules[field] = append(rules[field], text)
		}
	}
	for field, texts := range rules {
		fields[field] = strings.Join(slices.Sorted(slices.Values(texts)), " and ")
	}
	return fields
}

func flatten(fields map[string]string, path string, text []byte) {
	var members map[string]json.RawMessage
	if json.Unmarshal(text, &members) != nil && string(text) != "[]" {
		fields[path] = string(text)
	}
	for name, member := range members {
		flatten(fields, strings.TrimPrefix(path+"."+name, "."), member)
	}
}

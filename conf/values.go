package conf

import (
	"fmt"
	"math"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/netw/named"
)

// form is a textual form of string values, named by the tag form.
type form struct {
	want  string
	check func(string) error
}

var forms = map[string]form{
	"host":   {"a host name or IP address", func(string) error { return nil }}, // See checkHost.
	"addr":   {"host:port", checkAddr},
	"addrs":  {"host:port, separated by semicolons", func(s string) error { _, err := Addrs(s); return err }},
	"peers":  {"id-host:port, separated by semicolons", func(s string) error { _, err := Peers(s); return err }},
	"hours":  {"hours from 0 to 23, separated by semicolons", func(s string) error { _, err := Hours(s); return err }},
	"delays": {"numbers with s, m, h or d, separated by blanks", func(s string) error { _, err := DelayLevels(s); return err }},
	"labels": {"name:value, separated by commas", func(s string) error { _, err := Labels(s); return err }},
	"rate":   {"a number such as 10 or 0.5", func(s string) error { _, err := pauseOf(s); return err }},

	"named": {
		"name=host:port, separated by semicolons; up to 16 different names of 1 to 32 letters, digits, - and _",
		func(s string) error { _, err := named.Addrs(s); return err },
	},
	"listeners": {
		"name=port or name=host:port, separated by semicolons; up to 16 different names of 1 to 32 letters, " +
			"digits, - and _",
		func(s string) error { _, err := named.Listeners(s); return err },
	},
}

// pauseOf returns the time between two events at a rate per second. A rate of 0 or less has none.
func pauseOf(text string) (time.Duration, error) {
	rate, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil || math.IsNaN(rate):
		return 0, fmt.Errorf("%q is not a rate per second, such as 10 or 0.5", text)
	case rate <= 0:
		return 0, nil
	}
	return time.Duration(min(float64(time.Second)/rate, float64(maxDelay))), nil
}

// DeletionPauses returns the times between the deletions of two topics, and two groups, of a list.
func (b *Broker) DeletionPauses() (topics, groups time.Duration) {
	topics, _ = pauseOf(b.BatchDeleteTopicMaxRate) // The form has been checked.
	groups, _ = pauseOf(b.BatchDeleteSubscriptionGroupMaxRate)
	return topics, groups
}

// maxDelay is about 29 years: the longest delay whose milliseconds and nanoseconds cannot overflow anywhere.
const maxDelay = 10_000 * 24 * time.Hour

// DelayLevels reads messageDelayLevel: element i is the delay of level i+1. Java: ScheduleMessageService.parseDelayLevel.
func DelayLevels(text string) ([]time.Duration, error) {
	units := map[byte]time.Duration{'s': time.Second, 'm': time.Minute, 'h': time.Hour, 'd': 24 * time.Hour}
	var out []time.Duration
	for _, word := range strings.Fields(text) {
		unit, ok := units[word[len(word)-1]]
		n, err := strconv.ParseInt(word[:len(word)-1], 10, 32)
		if !ok || err != nil || n < 0 || n > int64(maxDelay/max(unit, 1)) {
			return nil, fmt.Errorf("%q is not a delay such as 30s", word)
		}
		out = append(out, time.Duration(n)*unit)
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("no delay level given")
	}
	return out, nil
}

// Hours reads deleteWhen, hours of the day separated by semicolons. Java: UtilAll.isItTimeToDo.
func Hours(text string) ([]int, error) {
	var out []int
	for _, word := range split(text, ";") {
		n, err := strconv.ParseUint(word, 10, 8)
		if err != nil || n > 23 {
			return nil, fmt.Errorf("%q is not an hour of the day, from 0 to 23", word)
		}
		out = append(out, int(n))
	}
	return out, nil
}

// Addrs reads a list of host:port separated by semicolons, such as namesrvAddr. An IPv6 host stands in brackets.
func Addrs(text string) ([]string, error) {
	out := split(text, ";")
	for _, addr := range out {
		host, port, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || host == "" {
			return nil, fmt.Errorf("%q is not host:port", addr)
		}
	}
	return out, nil
}

// Peer is a member of the controllers' quorum.
type Peer struct{ ID, Addr string }

// Peers reads controllerDLegerPeers: id-host:port separated by semicolons, for instance n0-10.0.0.1:9878.
func Peers(text string) ([]Peer, error) {
	var out []Peer
	seen := map[string]bool{}
	for _, word := range split(text, ";") {
		id, addr, ok := strings.Cut(word, "-")
		if !ok || id == "" {
			return nil, fmt.Errorf("%q is not id-host:port", word)
		}
		if _, err := Addrs(addr); err != nil {
			return nil, err
		}
		if seen[id] {
			return nil, fmt.Errorf("the id %q is given twice in the list of peers", id)
		}
		seen[id] = true
		out = append(out, Peer{id, addr})
	}
	return out, nil
}

// Label is a constant label of every metric series.
type Label struct{ Name, Value string }

// Labels reads metricsLabel: name:value separated by commas.
func Labels(text string) ([]Label, error) {
	var out []Label
	for _, word := range split(text, ",") {
		name, value, ok := strings.Cut(word, ":")
		if !ok || !isLabelName(name) {
			return nil, fmt.Errorf("%q is not name:value", word)
		}
		out = append(out, Label{name, value})
	}
	return out, nil
}

// isLabelName follows Prometheus' rule for label names.
func isLabelName(s string) bool {
	for i, c := range s {
		letter := c == '_' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
		if !letter && (i == 0 || c < '0' || c > '9') {
			return false
		}
	}
	return s != ""
}

// split returns the non-empty trimmed parts of a list.
func split(text, separator string) []string {
	var out []string
	for part := range strings.SplitSeq(text, separator) {
		if part = strings.TrimSpace(part); part != "" {
			out = append(out, part)
		}
	}
	return out
}

// Package serverconf compares the settings of running servers and changes those of brokers, for the
// command line and the console.
package serverconf

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// ownKey matches the keys that name a server's own place, and so are expected to differ.
var ownKey = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`Port$|SelfId$|^storePath|` +
		`(controllerStore|LogStore|configStore|Config|ConfigDir|File|[cC]ert|[kK]ey)Paths?$|` +
		`^broker(IP\d|Id|Name|Role|Zone|ElectionPriority)$|^(haMaster|bind)Address$|` +
		`^(rocketmqHome|namedListeners|metricsPromExporterHost)$`)
})

// Server is the configuration of one server.
type Server struct {
	Name   string
	Values map[string]string
}

// ByValue returns the names of the servers by their value of a key. It is "" where the key is absent.
// No secret is in the result.
func ByValue(servers []Server, key string) map[string][]string {
	names := map[string][]string{}
	for _, s := range servers {
		value := Masked(key, s.Values[key])
		names[value] = append(names[value], s.Name)
	}
	return names
}

// AwaitingRestart returns the names of the servers on which a value of ByValue is in force only after a restart.
func AwaitingRestart(servers []Server, key, value string) (names []string) {
	for _, s := range servers {
		waits := slices.Contains(strings.Split(s.Values[conf.AwaitsRestartKey], ","), key)
		if waits && Masked(key, s.Values[key]) == value {
			names = append(names, s.Name)
		}
	}
	return names
}

// Largest returns the largest value of a numeric key, or 0 if no server has a positive one.
func Largest(servers []Server, key string) (largest int64) {
	for _, s := range servers {
		largest = max(largest, adminext.StatusTable(s.Values).Int(key).V)
	}
	return largest
}

// Variation says how the values of a key relate.
type Variation int

// The variations, from the most remarkable to the least.
const (
	Pending Variation = iota // A server has a value that is in force only after its restart.
	Differing
	Changed
	PerServer
	AsDefault
)

// Setting is one key on all servers of a kind.
type Setting struct {
	Key, Default string
	Variation    Variation
	Servers      map[string][]string // By value.
	// AwaitingRestart has those of Servers on which the value is not in force yet.
	AwaitingRestart map[string][]string
}

// Compare returns the keys that Castor declares, and others whose values differ, with the most
// remarkable first.
func Compare(defaults conf.Component, servers []Server) (list []Setting) {
	var keys []string
	for _, k := range conf.Keys(defaults) {
		keys = append(keys, k.Name)
	}
	fallbacks := conf.Values(defaults, keys)
	for _, server := range servers {
		keys = slices.AppendSeq(keys, maps.Keys(server.Values))
		slices.Sort(keys)
		keys = slices.Compact(keys)
	}
	for _, key := range keys {
		fallback, declared := fallbacks[key]
		// A server leaves out some empty values, and the keys that its release does not have.
		isEmptyByDefault := declared && fallback == ""
		having := slices.DeleteFunc(slices.Clone(servers), func(s Server) bool {
			_, has := s.Values[key]
			return !has && !isEmptyByDefault
		})
		s := Setting{Key: key, Default: fallback, Variation: AsDefault, Servers: ByValue(having, key)}
		s.AwaitingRestart = map[string][]string{}
		for value := range s.Servers {
			if names := AwaitingRestart(having, key, value); len(names) > 0 {
				s.AwaitingRestart[value] = names
			}
		}
		isUniformAndUnknown := len(s.Servers) == 1 && !declared
		switch isDefault := len(s.Servers) == 1 && s.Servers[fallback] != nil; {
		case len(s.Servers) == 0 || isUniformAndUnknown || key == conf.AwaitsRestartKey:
			continue
		case len(s.AwaitingRestart) > 0:
			s.Variation = Pending
		case !isDefault && ownKey().MatchString(key):
			s.Variation = PerServer
		case len(s.Servers) > 1:
			s.Variation = Differing
		case !isDefault:
			s.Variation = Changed
		}
		list = append(list, s)
	}
	slices.SortStableFunc(list, func(a, b Setting) int { return cmp.Compare(a.Variation, b.Variation) })
	return list
}

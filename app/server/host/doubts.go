package host

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
)

// derivedFrom has the keys by which the parts find each other, and the setting from which the server derives each.
var derivedFrom = map[string]string{
	"brokerIP1": "host", "controllerDLegerSelfId": "host",
	"namesrvAddr": "hosts", "enableControllerMode": "hosts", "controllerAddr": "hosts",
	"controllerDLegerPeers": "hosts",
}

// pathVariable matches the variables that the parts replace in a path.
var pathVariable = regexp.MustCompile(`\$\{[\w.]+\}|\$\w+`)

// doubt returns an error for a setting with which the server could start, but not as its author meant.
func (f *File) doubt(s cli.Setting) error {
	if strings.Contains(s.Key, "Path") {
		s.Value = pathVariable.ReplaceAllString(s.Value, "/")
	}
	if err := cmp.Or(s.Doubt(), f.doubtAboutHosts(s)); err != nil {
		return err
	}
	switch s.Key {
	case "addedHosts":
		for _, h := range SplitHosts(s.Value) {
			if !HasHost(f.Hosts, h) {
				return s.Errorf("%.80q is not one of hosts; add it to that setting, or remove it here", h)
			}
		}
	case "grpcTraceTopic", "proxy.grpcTraceTopic":
		if err := schema.CheckTraceTopic(s.Value); err != nil {
			return s.Errorf("%w", err)
		}
	case "console.login", "console.open":
		if _, err := strconv.ParseBool(s.Value); err != nil {
			return s.Errorf("want true or false for this switch of the console")
		}
	}
	key := s.Key[strings.LastIndex(s.Key, ".")+1:]
	if key == "namesrvAddr" && f.value(Broker, "clusterAuthMode", "") == "inbound" {
		return nil // They are those of another cluster.
	}
	for _, part := range f.parts() {
		if derivedFrom[key] == "" || f.given[part][key].Line != s.Line {
			continue
		}
		derived := f.derived(part, slices.Clone(f.quorumHosts()))[key]
		if derived == "" && key == "enableControllerMode" {
			derived = "false"
		}
		if !slices.Equal(sortedList(s.Value), sortedList(derived)) {
			return s.Errorf("the server derives this setting from %s, as %q; remove it", derivedFrom[key], derived)
		}
	}
	return nil
}

func sortedList(text string) []string {
	return slices.Sorted(slices.Values(SplitHosts(strings.ToLower(text))))
}

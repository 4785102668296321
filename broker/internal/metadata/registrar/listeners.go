package registrar

import (
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/netw/named"
)

// mismatch is how a broker's named addresses differ from a name server's named listeners.
type mismatch struct {
	ignored string // The names of addresses without a listener.
	missing string // The names of listeners without an address.
}

// compareNames takes the value of routeext.ListenerNames.
func compareNames(req *request, listenerNames string) mismatch {
	listeners := strings.FieldsFunc(listenerNames, func(c rune) bool { return c == ';' })
	own, _ := named.Addrs(req.namedAddrs) // Loading the keys has checked them.
	group, _ := named.Addrs(req.namedGroupAddrs)
	var ignored []string
	for _, a := range slices.Concat(own, group) {
		if !slices.Contains(listeners, a.Name) && !slices.Contains(ignored, a.Name) {
			ignored = append(ignored, a.Name)
		}
	}
	missing := slices.DeleteFunc(listeners, func(name string) bool {
		return slices.ContainsFunc(own, func(a named.Addr) bool { return a.Name == name })
	})
	return mismatch{strings.Join(ignored, ";"), strings.Join(missing, ";")}
}

// warnOfNamesLocked logs a mismatch when it arises or changes.
func (s *nameServer) warnOfNamesLocked(now mismatch) {
	if now.ignored != "" && now.ignored != s.mismatch.ignored {
		s.log.Warn("this name server gives no client this broker's addresses for other networks, "+
			"as it ignores named addresses: it must be a current Castor name server "+
			"with their names in namedListeners", zap.String("names", now.ignored))
	}
	if now.missing != "" && now.missing != s.mismatch.missing {
		s.log.Warn("the clients of some listeners of this name server cannot reach this broker: "+
			"add their names to namedAddresses", zap.String("names", now.missing))
	}
	s.mismatch = now
}

package settings

import (
	"maps"
	"slices"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
)

const (
	drainedKey  = "drainedHost"
	soleZoneKey = "soleZoneReplicas"
)

// values holds the texts of keys by name. Its methods return new maps, which are never nil.
type values map[string]string

func valuesOf(c *conf.Broker) values { return values(c.GroupValues()).without(isInCatalog) }

func (v values) has(key string) bool {
	_, ok := v[key]
	return ok
}

func (v values) keys() []string { return slices.Sorted(maps.Keys(v)) }

// with returns the entries of both. Those of other win.
func (v values) with(other values) values {
	all := values{}
	maps.Copy(all, v)
	maps.Copy(all, other)
	return all
}

func (v values) without(drop func(key string) bool) values {
	rest := v.with(nil)
	maps.DeleteFunc(rest, func(key, _ string) bool { return drop(key) })
	return rest
}

func (v values) only(keep func(key string) bool) values {
	return v.without(func(key string) bool { return !keep(key) })
}

// differingFrom returns the entries that other lacks, or has with another value.
func (v values) differingFrom(other values) values {
	return v.without(func(key string) bool { return other.has(key) && other[key] == v[key] })
}

// sameIn returns the entries that other has with the same value.
func (v values) sameIn(other values) values { return v.without(v.differingFrom(other).has) }

func (v values) properties() (text []byte) {
	for _, key := range v.keys() {
		text = conf.AppendProperty(text, key, v[key])
	}
	return text
}

func isGroupKey(key string) bool {
	_, ok := conf.GroupKey(key)
	return ok
}

// isInCatalog reports whether the catalog of cold storage keeps a key.
// Such a key has no row, and an edit of a file cannot make it delete anything. See package archive.
func isInCatalog(key string) bool {
	return key == "coldStoreReservedTime" || key == "coldStoreDeleteAll"
}

// isTemporary reports whether a key holds a temporary state of the group, which no file is expected
// to show.
func isTemporary(key string) bool { return key == drainedKey || key == soleZoneKey }

// isAckRule reports whether a key is part of the acknowledgement rule. A master that lacks replicas
// can log nothing until such a key is lowered, so it applies the key first.
func isAckRule(key string) bool {
	rule := []string{"allAckInSyncStateSet", "inSyncReplicas", "minInSyncReplicas", "minInSyncZones", soleZoneKey}
	return slices.Contains(rule, key)
}

// isProtection reports whether a key says how access is checked. The checks need secrets and files of
// the process, so a row does not switch them on. The row only states which checks a replica must
// have in order to serve clients.
func isProtection(key string) bool {
	k, ok := conf.GroupKey(key)
	return ok && k.Group == "Auth"
}

// isExemption reports whether a key lets requests pass a check that is switched on. Such a key
// needs no secret, so a replica can keep the group's value in place of its file's.
func isExemption(key string) bool {
	return key == "authLogOnly" || key == "authenticationWhitelist" || key == "authorizationWhitelist"
}

// weakerThan returns the keys in which the access control of v is weaker than that of other.
func (v values) weakerThan(other values) (keys []string) {
	for _, gap := range auth.Protection(v).Gaps(auth.Protection(other)) {
		keys = append(keys, gap.Key)
	}
	return slices.Compact(keys)
}

// overlay returns c with the wanted values, apart from those that it cannot take: keys of a later
// release, and values that contradict the keys of this process.
func overlay(c *conf.Broker, wanted values) (_ *conf.Broker, accepted values) {
	differing := wanted.differingFrom(c.GroupValues())
	if len(differing) == 0 {
		return c, wanted
	}
	if next, err := c.With(differing); err == nil {
		return next, wanted
	}
	for range 2 { // A value may fit only after a later one is set.
		for _, key := range differing.keys() {
			if next, err := c.With(values{key: differing[key]}); err == nil {
				c = next
				delete(differing, key)
			}
		}
	}
	return c, wanted.without(differing.has)
}

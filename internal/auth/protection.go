package auth

import (
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/conf"
)

// Protection holds the settings of a broker as texts. Its methods read those that say how access is checked.
type Protection map[string]string

// ProtectionOf returns those settings alone.
func ProtectionOf(c *conf.Auth) Protection {
	return Protection{
		"authenticationEnabled": strconv.FormatBool(c.AuthenticationEnabled),
		"authorizationEnabled":  strconv.FormatBool(c.AuthorizationEnabled),
		"aclEnable":             strconv.FormatBool(c.AclEnable), "authLogOnly": strconv.FormatBool(c.AuthLogOnly),
		"authenticationWhitelist": c.AuthenticationWhitelist, "authorizationWhitelist": c.AuthorizationWhitelist,
	}
}

// Has returns the setting that switches on "authentication" or "authorization", or "".
func (p Protection) Has(check string) string {
	for _, key := range []string{check + "Enabled", "aclEnable"} {
		if p[key] == "true" {
			return key
		}
	}
	return ""
}

// Gap is a way in which a broker serves requests that another one refuses.
type Gap struct {
	Key     string
	Missing bool   // The key switches on a check that the broker lacks. Otherwise it exempts requests from one.
	Entry   string // Of a whitelist.
}

// Gaps returns the ways in which p is weaker than other.
func (p Protection) Gaps(other Protection) (gaps []Gap) {
	entries := func(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }
	for _, check := range []string{"authentication", "authorization"} {
		switch key, list := other.Has(check), check+"Whitelist"; {
		case key == "" || other["authLogOnly"] == "true":
		case p.Has(check) == "":
			gaps = append(gaps, Gap{Key: key, Missing: true})
		case p["authLogOnly"] == "true":
			gaps = append(gaps, Gap{Key: "authLogOnly"})
		default:
			for _, entry := range entries(p[list]) {
				if !slices.Contains(entries(other[list]), entry) {
					gaps = append(gaps, Gap{Key: list, Entry: entry})
				}
			}
		}
	}
	return slices.Compact(gaps)
}

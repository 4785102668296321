// Package localzone selects the local time zone as a JVM does.
package localzone

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // Containers often have no zone files.
)

// javaZoneAliases holds the three-letter zone ids that Java knows and the zone database does not.
var javaZoneAliases = map[string]string{
	"ACT": "Australia/Darwin", "AET": "Australia/Sydney", "AGT": "America/Argentina/Buenos_Aires",
	"ART": "Africa/Cairo", "AST": "America/Anchorage", "BET": "America/Sao_Paulo", "BST": "Asia/Dhaka",
	"CAT": "Africa/Harare", "CNT": "America/St_Johns", "CST": "America/Chicago", "CTT": "Asia/Shanghai",
	"EAT": "Africa/Addis_Ababa", "ECT": "Europe/Paris", "IET": "America/Indiana/Indianapolis",
	"IST": "Asia/Kolkata", "JST": "Asia/Tokyo", "MIT": "Pacific/Apia", "NET": "Asia/Yerevan",
	"NST": "Pacific/Auckland", "PLT": "Asia/Karachi", "PNT": "America/Phoenix", "PRT": "America/Puerto_Rico",
	"PST": "America/Los_Angeles", "SST": "Pacific/Guadalcanal", "VST": "Asia/Ho_Chi_Minh",
}

var javaOffsetZone = regexp.MustCompile(`^GMT([+-])([01]?\d|2[0-3])(?::?([0-5]\d))?$`)

// Load interprets TZ in the order of a JVM: Java's ids, in which GMT+8 is east of Greenwich,
// then zone files, then POSIX rules, in which CST-8 is east. An empty name means the system's zone.
func Load(name string) (*time.Location, error) {
	id := strings.TrimPrefix(strings.TrimPrefix(strings.TrimSpace(name), ":"), "posix/")
	if id == "" {
		return time.Local, nil
	}
	if m := javaOffsetZone.FindStringSubmatch(id); m != nil {
		offset, err := time.ParseDuration(m[1] + m[2] + "h0" + m[3] + "m")
		return time.FixedZone(id, int(offset.Seconds())), err
	}
	if filepath.IsAbs(id) {
		data, err := os.ReadFile(id)
		if err != nil {
			return nil, fmt.Errorf("read the file of the time zone: %w", err)
		}
		return time.LoadLocationFromTZData(id, data)
	}
	if zone, err := time.LoadLocation(cmp.Or(javaZoneAliases[id], id)); err == nil {
		return zone, nil
	}
	if zone := posixZone(id); zone != nil {
		return zone, nil
	}
	return nil, fmt.Errorf("unknown time zone %q", name)
}

var posixZonePrefix = regexp.MustCompile(`^([A-Za-z]{3,}|<[\w+-]+>)[+-]?\d`)

// posixZone returns the zone of a POSIX rule, or nil. Package time evaluates such rules only as the
// footer of a zone file, so the rule is wrapped in a file without transitions (RFC 8536).
func posixZone(rule string) *time.Location {
	// A 44-byte header that counts one type and one name byte, followed by that unnamed type.
	block := make([]byte, 44+6+1)
	copy(block, "TZif2")
	block[39], block[43] = 1, 1
	zone, err := time.LoadLocationFromTZData(rule, slices.Concat(block, block, []byte("\n"+rule+"\n")))
	if err != nil || !posixZonePrefix.MatchString(rule) {
		return nil
	}
	if name, _ := time.Unix(0, 0).In(zone).Zone(); name == "" {
		return nil // The rule is malformed, so the unnamed type applies.
	}
	return zone
}

package cli

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/clock/localzone"
)

// Direction says whether a duration without a sign lies in the past or in the future.
type Direction time.Duration

// The directions.
const (
	Past   Direction = -1
	Future Direction = 1
)

// ErrNoZone is the error for a local time in an unknown zone.
var ErrNoZone = errors.New("the local time zone is unknown")

// The patterns are compiled when they are used, so that servers do not hold them.
var (
	relativePattern = lazyPattern(`^(?:now)?([+-]?)(?:(\d{1,4})d)?(\d[\d.hms]*[hms])?( ago)?$`)
	isoPattern      = lazyPattern(
		`^(\d{4}-\d\d-\d\d)(?:[t ](\d\d:\d\d)(:\d\d(?:[.,]\d+)?)? ?(z|[+-]\d\d(?::?\d\d)?)?)?$`)
)

func lazyPattern(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}

// ParseTime reads "now", a date or a time of ISO 8601, a duration such as 15m, -2d12h or +30s, or
// Unix milliseconds. A time without an offset is in zone, which is nil if it is unknown.
func ParseTime(text string, now time.Time, zone *time.Location, unsigned Direction) (time.Time, error) {
	s := strings.TrimSpace(text)
	if s == "now" {
		return now, nil
	}
	if ms, err := strconv.ParseUint(s, 10, 63); err == nil {
		if len(s) < 12 || len(s) > 13 { // It may be a date, or have another unit.
			return time.Time{}, fmt.Errorf("%s is not a time in Unix milliseconds, which has 13 digits", s)
		}
		return time.UnixMilli(int64(ms)), nil
	}
	if m := relativePattern().FindStringSubmatch(s); m != nil && m[2]+m[3] != "" && (m[1] == "" || m[4] == "") {
		days, _ := strconv.Atoi(m[2])
		if d, err := time.ParseDuration(fmt.Sprint(days*24, "h", m[3])); err == nil {
			if m[1] == "-" || m[4] != "" {
				unsigned = Past
			} else if m[1] == "+" {
				unsigned = Future
			}
			return now.Add(d * time.Duration(unsigned)), nil
		}
	}
	if m := isoPattern().FindStringSubmatch(strings.ToLower(s)); m != nil {
		return parseISO(m[1], m[2]+m[3], m[4], zone)
	}
	return time.Time{}, fmt.Errorf("%q is not a time such as 2026-03-01T08:30:00Z, 2026-03-01, 15m or now", text)
}

func parseISO(date, clock, offset string, zone *time.Location) (time.Time, error) {
	const midnight = "00:00:00"
	text, layout := date+" "+clock+midnight[min(len(clock), len(midnight)):], time.DateTime
	switch {
	case offset == "z":
		zone = time.UTC
	case offset != "":
		text, layout, zone = text+(strings.ReplaceAll(offset, ":", "") + "00")[:5], layout+"-0700", time.UTC
	case zone == nil:
		return time.Time{}, ErrNoZone
	}
	t, err := time.ParseInLocation(layout, text, zone)
	if err != nil {
		return time.Time{}, fmt.Errorf("the time %s does not exist", text)
	}
	return t, nil
}

// Zone returns the zone that mqadmin would use. If that is unknown, it says so and returns nil.
func (e Env) Zone() *time.Location {
	zone, err := localzone.Load(cmp.Or(e.javaProperty("user.timezone"), e.Getenv("TZ")))
	if err != nil {
		e.Notef("warning: %v; times are shown in UTC", err)
		return nil
	}
	return zone
}

// TimeRange holds the flags -from and -until.
type TimeRange struct{ from, until *string }

// TimeRangeFlags adds -from and -until.
func TimeRangeFlags(fs *flag.FlagSet) TimeRange {
	return TimeRange{
		fs.String("from", "", "only messages stored from this `time` on: ISO 8601, a duration such as 15m, or now"),
		fs.String("until", "", "only messages stored before this `time`"),
	}
}

// Millis returns the bounds in Unix milliseconds, or 0 for one that was not given.
func (r TimeRange) Millis(now time.Time, zone *time.Location) (fromMs, untilMs int64, err error) {
	parse := func(name, text string) int64 {
		if text == "" {
			return 0
		}
		t, parseErr := ParseTime(text, now, zone, Past)
		if parseErr != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", name, parseErr))
		}
		return max(t.UnixMilli(), 1)
	}
	fromMs, untilMs = parse("-from", *r.from), parse("-until", *r.until)
	if err == nil && untilMs != 0 && untilMs <= fromMs {
		err = errors.New("-until must be later than -from")
	}
	return fromMs, untilMs, err
}

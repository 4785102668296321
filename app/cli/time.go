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

	"github.com/castor-mq/castor/internal/base/clock/localzone"
)

// Direction says whether a duration without a sign lies in the past or in the future.
type Direction time.Duration

// The directions.
const (
	Past   Direction = -1
	Future Direction = 1
)

// ErrNoZone is the error for a local time in an unknown zone.
var ErrNoZone = errors.New("cannot read a time without a UTC offset: the local time zone is unknown")

// The patterns are compiled when they are used, so that servers do not hold them.
var (
	relativePattern = lazyPattern(`^(?:now)?([+-]?)(?:(\d{1,4})d)?(\d[\d.hms]*[hms])?( ago)?$`)
	// javaPattern allows fields of any width and spaces before them, as SimpleDateFormat does.
	javaPattern = lazyPattern(`^(\d{4})- *(\d+)- *(\d+)# *(\d+): *(\d+): *(\d+): *(\d+)$`)
	isoPattern  = lazyPattern(
		`^(\d{4}-\d\d-\d\d)(?:[t ](\d\d:\d\d)(:\d\d(?:[.,]\d+)?)? ?(z|[+-]\d\d(?::?\d\d)?)?)?$`)
)

func lazyPattern(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}

// Other numbers than these are more likely a date, or a time in another unit. They span the years from
// 2000 to 2286.
const minUnixMs, maxUnixMs = 946_684_800_000, 9_999_999_999_999

// ParseTime reads "now", a date or a time of ISO 8601, a duration such as 15m, -2d12h or +30s, Unix
// milliseconds, or yyyy-MM-dd#HH:mm:ss:SSS. A time without an offset is in zone, which is nil if it is
// unknown. It refuses whatever it would have to guess, since a misread time makes a reset skip messages.
func ParseTime(text string, now time.Time, zone *time.Location, unsigned Direction) (time.Time, error) {
	s := strings.TrimSpace(text)
	if s == "now" {
		return now, nil
	}
	if ms, err := strconv.ParseUint(s, 10, 63); err == nil {
		if ms < minUnixMs || ms > maxUnixMs {
			return time.Time{}, fmt.Errorf("%s is not a time in Unix milliseconds, which has 13 digits", s)
		}
		return time.UnixMilli(int64(ms)), nil
	}
	if m := relativePattern().FindStringSubmatch(s); m != nil && isRelativeTime(m) {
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
	if m := javaPattern().FindStringSubmatch(s); m != nil {
		return parseJavaDate(m, zone)
	}
	return time.Time{}, fmt.Errorf("%q is not a time such as 2026-03-01T08:30:00Z, 2026-03-01, 15m or now", text)
}

// isRelativeTime reports whether a match of relativePattern has an amount and no second direction.
func isRelativeTime(m []string) bool {
	hasTwoDirections := m[1] != "" && m[4] != ""
	return m[2]+m[3] != "" && !hasTwoDirections
}

func parseISO(date, clock, offset string, zone *time.Location) (time.Time, error) {
	const midnight = "00:00:00"
	text := date + " " + clock + midnight[min(len(clock), len(midnight)):]
	layout := time.DateTime
	switch {
	case offset == "z":
		zone = time.UTC
	case offset != "":
		text = text + (strings.ReplaceAll(offset, ":", "") + "00")[:5]
		layout = layout + "-0700"
		zone = time.UTC
	case zone == nil:
		return time.Time{}, ErrNoZone
	}
	t, err := time.ParseInLocation(layout, text, zone)
	if err != nil {
		return time.Time{}, fmt.Errorf("the time %s does not exist", text)
	}
	if clock == "" || offset != "" {
		return t, nil
	}
	isSkipped := !strings.HasPrefix(clock, t.Format("15:04"))
	if isSkipped || IsRepeated(t) {
		return time.Time{}, fmt.Errorf("the clocks of %s skip or repeat %s; add its offset, such as +01:00", zone, text)
	}
	return t, nil
}

// IsRepeated reports whether the clocks of a time's zone show it twice, because they are set back.
func IsRepeated(t time.Time) bool {
	_, offset := t.Zone()
	start, end := t.ZoneBounds()
	_, before := start.Add(-time.Second).Zone()
	_, after := end.Zone()
	isSecondPass := !start.IsZero() && t.Sub(start) < time.Duration(before-offset)*time.Second
	isFirstPass := !end.IsZero() && end.Sub(t) <= time.Duration(offset-after)*time.Second
	return isFirstPass || isSecondPass
}

// parseJavaDate reads a match of javaPattern. Unlike Java, it refuses a date that does not exist.
func parseJavaDate(match []string, zone *time.Location) (time.Time, error) {
	var fields [7]int
	for i, limit := range []int{9999, 12, 31, 24, 60, 60, 999} {
		n, err := strconv.Atoi(match[i+1])
		if err != nil || n > limit {
			return time.Time{}, fmt.Errorf("the time %q has a field out of range", match[0])
		}
		fields[i] = n
	}
	month := time.Month(fields[1])
	day := time.Date(fields[0], month, fields[2], 0, 0, 0, 0, time.UTC)
	if day.Month() != month {
		return time.Time{}, fmt.Errorf("the day of %q does not exist", match[0])
	}
	if zone == nil {
		return time.Time{}, ErrNoZone
	}
	wall := day.Unix() + int64(fields[3]*3600+fields[4]*60+fields[5])
	return time.UnixMilli(wallToUnix(wall, zone)*1000 + int64(fields[6])), nil
}

// wallToUnix converts seconds of local time as Java's Calendar does: a time that occurs twice is
// the later one, and a skipped time has the offset from before the change.
func wallToUnix(wall int64, zone *time.Location) int64 {
	const day = 24 * 3600
	offsetAt := func(unix int64) int64 {
		_, offset := time.Unix(unix, 0).In(zone).Zone()
		return int64(offset)
	}
	if after := offsetAt(wall + day); offsetAt(wall-after) == after {
		return wall - after
	}
	return wall - offsetAt(wall-day)
}

// Zone returns the zone that mqadmin would use. If that is unknown, it says so and returns nil.
func (e Env) Zone() *time.Location {
	zone, err := localzone.Load(cmp.Or(e.javaProperty("user.timezone"), e.Getenv("TZ")))
	if err != nil {
		e.Remarkf("warning: %v; times are shown in UTC", err)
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

// IsGiven reports whether the range has a bound.
func (r TimeRange) IsGiven() bool { return *r.from+*r.until != "" }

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
	fromMs = parse("-from", *r.from)
	untilMs = parse("-until", *r.until)
	if err == nil && untilMs != 0 && untilMs <= fromMs {
		err = errors.New("-until must be later than -from")
	}
	return fromMs, untilMs, err
}

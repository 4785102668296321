package admin

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/tools/cli"
)

const timeSyntax = "now, -15m, ISO 8601, Unix milliseconds, or yyyy-MM-dd#HH:mm:ss:SSS"

// The layouts in which Apache's tool prints times.
const (
	layoutSeconds = "2006-01-02 15:04:05"
	layoutMillis  = "2006-01-02 15:04:05,000"
)

// datePattern allows fields of any width and spaces before them, as SimpleDateFormat does.
var datePattern = regexp.MustCompile(`^(\d{4})- *(\d+)- *(\d+)# *(\d+): *(\d+): *(\d+): *(\d+)$`)

// parseTime returns a time in Unix milliseconds. Unlike Java, it refuses trailing text and dates
// that do not exist, since a misread time makes a reset skip messages.
func parseTime(s string, now time.Time, zone *time.Location) (int64, error) {
	if s == "now" {
		return now.UnixMilli(), nil
	}
	if ms, err := strconv.ParseInt(s, 10, 64); err == nil {
		return ms, nil
	}
	match := datePattern.FindStringSubmatch(s)
	if match == nil {
		t, err := cli.ParseTime(s, now, zone, cli.Past)
		return max(0, t.UnixMilli()), err
	}
	var fields [7]int
	for i, limit := range []int{9999, 12, 31, 24, 60, 60, 999} {
		n, err := strconv.Atoi(match[i+1])
		if err != nil || n > limit {
			return 0, fmt.Errorf("%q has a field out of range", s)
		}
		fields[i] = n
	}
	month := time.Month(fields[1])
	day := time.Date(fields[0], month, fields[2], 0, 0, 0, 0, time.UTC)
	if day.Month() != month {
		return 0, fmt.Errorf("the day of %q does not exist", s)
	}
	wall := day.Unix() + int64(fields[3]*3600+fields[4]*60+fields[5])
	// Brokers take a negative time for the end of a queue.
	return max(0, wallToUnix(wall, zone)*1000+int64(fields[6])), nil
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

// timeOption returns the value of a kindTime option. A date needs a known time zone.
func (t *tool) timeOption(key string) (int64, error) {
	s := t.opts.text(key)
	if t.zoneErr != nil {
		_, err := cli.ParseTime(s, time.Time{}, nil, cli.Past)
		if errors.Is(err, cli.ErrNoZone) || datePattern.MatchString(s) {
			return 0, fmt.Errorf("cannot read the date %s: %w", s, t.zoneErr)
		}
	}
	return parseTime(s, t.clock.Now(), t.zone)
}

// formatTime formats Unix milliseconds, or returns unset for 0.
func (t *tool) formatTime(ms int64, layout, unset string) string {
	if ms == 0 {
		return unset
	}
	return time.UnixMilli(ms).In(t.zone).Format(layout)
}

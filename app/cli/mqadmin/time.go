package mqadmin

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
)

const timeSyntax = "now, -15m, ISO 8601, Unix milliseconds, or yyyy-MM-dd#HH:mm:ss:SSS"

// The layouts in which Apache's tool prints times.
const (
	layoutSeconds = "2006-01-02 15:04:05"
	layoutMillis  = "2006-01-02 15:04:05,000"
)

// parseTime returns a time in Unix milliseconds.
func parseTime(s string, now time.Time, zone *time.Location) (int64, error) {
	if ms, err := strconv.ParseInt(s, 10, 64); err == nil && meansStartOrEnd(s, ms) {
		return ms, nil
	}
	t, err := cli.ParseTime(s, now, zone, cli.Past)
	return max(0, t.UnixMilli()), err // Brokers take a negative time for the end of a queue.
}

// millisDigits is the length of a present time in Unix milliseconds.
const millisDigits = 13

// meansStartOrEnd reports whether the number ms, written as s, is one with which scripts for Apache's
// tool name the start or the end of a queue. Such a number is passed on as it is, because
// cli.ParseTime judges numbers as real times.
func meansStartOrEnd(s string, ms int64) bool {
	isStart := ms == 0 || ms == 1 || isDoubtfulTime(s)
	isRowOfNines := len(s) > millisDigits && strings.Trim(s, "9") == ""
	isEnd := ms == adminclient.Latest || ms == math.MaxInt64 || isRowOfNines
	return isStart || isEnd
}

// isDoubtfulTime reports whether a number lies before all messages as Unix milliseconds, and was
// probably meant otherwise. Such a time skips no message, so it only gets a warning.
func isDoubtfulTime(s string) bool {
	ms, err := strconv.ParseInt(s, 10, 64)
	return err == nil && ms > 1 && time.UnixMilli(ms).UTC().Year() < 2000
}

// timeOption returns the value of a kindTime option. A date needs a known time zone.
func (t *tool) timeOption(key string) (int64, error) {
	zone := t.zone
	if t.zoneErr != nil {
		zone = nil
	}
	ms, err := parseTime(t.opts.text(key), t.clock.Now(), zone)
	if errors.Is(err, cli.ErrNoZone) {
		err = fmt.Errorf("cannot read the date %s: %w", t.opts.text(key), t.zoneErr)
	}
	return ms, err
}

// timeRange returns the values of two kindTime options, which default to 0 and math.MaxInt64.
func (t *tool) timeRange(beginKey, endKey string) (begin, end int64, err error) {
	if t.opts.has(beginKey) { // It is read first, because each relative time reads the clock.
		begin, err = t.timeOption(beginKey)
	}
	if end = math.MaxInt64; err == nil && t.opts.has(endKey) {
		end, err = t.timeOption(endKey)
	}
	if end == adminclient.Latest {
		end = math.MaxInt64
	}
	if err == nil && end < begin {
		err = errors.New("the time range ends before it begins")
	}
	return begin, end, err
}

// formatTime formats Unix milliseconds, or returns unset for 0.
func (t *tool) formatTime(ms int64, layout, unset string) string {
	if ms == 0 {
		return unset
	}
	return time.UnixMilli(ms).In(t.zone).Format(layout)
}

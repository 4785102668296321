package console

import (
	"cmp"
	"net/http"
	"time"
	_ "time/tzdata" // Containers often have no zone files.

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
)

const (
	// browserZoneCookie holds the name of the browser's zone. The script sets it.
	browserZoneCookie = "castor-browser-zone"
	// zoneParameter names the zone of the times in a URL, so that the URL means the same instants to
	// every viewer. Without it they are in UTC.
	zoneParameter = "tz"
	inputLayout   = "2006-01-02T15:04:05"
)

// loadZone returns the zone with an IANA name, or nil. The empty name means UTC.
func loadZone(name string) *time.Location {
	if zone, err := time.LoadLocation(name); err == nil && zone != time.Local {
		return zone
	}
	return nil
}

// chooseZone shows times in the browser's zone, unless the viewer has chosen UTC.
func (r *request) chooseZone() {
	r.Zone = time.UTC
	useUTC := preference(r.w, r.http, "zone", "local", "utc") == "utc"
	cookie, _ := r.http.Cookie(browserZoneCookie)
	switch local := loadZone(cmp.Or(cookie, &http.Cookie{}).Value); {
	case local == nil || local == time.UTC:
	case useUTC:
		r.OtherZone = link(local.String(), r.hrefWith("zone", "local"))
	default:
		r.Zone = local
		r.OtherZone = link("UTC", r.hrefWith("zone", "utc"))
	}
}

// formatTime returns a time in the viewer's zone, or a dash if there is none.
func (p *page) formatTime(ms int64) string {
	if ms <= 0 {
		return "–"
	}
	t := time.UnixMilli(ms).In(p.Zone)
	if cli.IsRepeated(t) {
		return t.Format(time.DateTime + "-07:00")
	}
	return t.Format(time.DateTime)
}

// parseTime reads the value of a datetime-local field in a zone, or any other time that commands take.
func parseTime(text string, zone *time.Location) (_ time.Time, ok bool) {
	t, err := cli.ParseTime(text, time.Now(), zone, cli.Past)
	return t, err == nil
}

// timeMs returns the value of a time field. The caller must check r.invalid.
func (r *request) timeMs(name string, fallback int64) int64 {
	if r.text(name) == "" {
		return fallback
	}
	zone := loadZone(r.text(zoneParameter))
	if zone == nil {
		r.invalid = cmp.Or(r.invalid, r.errorf("There is no time zone %s.", r.text(zoneParameter)))
		return fallback
	}
	t, ok := parseTime(r.text(name), zone)
	if !ok {
		const text = "The value of %s must be a time such as 2025-01-31T08:00 that occurs once in %s."
		r.invalid = cmp.Or(r.invalid, r.errorf(text, name, zone))
		return fallback
	}
	return max(t.UnixMilli(), 0)
}

// timeRange returns the times that withRange asks for. The caller must check r.invalid.
func (r *request) timeRange() (beginMs, endMs int64) {
	beginMs = r.timeMs("from", 0)
	endMs = r.timeMs("before", adminclient.Latest)
	if endMs != adminclient.Latest && endMs < beginMs {
		r.invalid = cmp.Or(r.invalid, r.errorf("The time range ends before it begins."))
	}
	return beginMs, endMs
}

// timeField returns an input in the viewer's zone, whichever zone the URL uses.
func (r *request) timeField(text label, name string) field {
	value := ""
	if zone := loadZone(r.text(zoneParameter)); zone != nil {
		if t, ok := parseTime(r.text(name), zone); ok {
			value = t.In(r.Zone).Format(inputLayout)
		}
	}
	return input("datetime-local", text, name, value)
}

// withRange adds the optional times "from" and "before" to a form.
func (r *request) withRange(f *form) *form {
	f.Range = []field{r.timeField("From", "from"), r.timeField("Before", "before")}
	return f
}

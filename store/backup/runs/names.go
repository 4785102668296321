package runs

import (
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/store/backup"
)

// This file has the names of the objects. It does no I/O.

const (
	runsPrefix   = "runs/"
	logPrefix    = "log/"
	statePrefix  = "state/"
	activePrefix = "active/"
	suffix       = ".age"
	idLayout     = "20060102T150405Z"
	// tokenLength is the number of random letters that tell the objects of one command from those
	// of others.
	tokenLength = 12
)

var (
	runName   = regexp.MustCompile(`^(?:(.*)/)?runs/(\d{8}T\d{6}Z)(?:\.age)?$`)
	logName   = regexp.MustCompile(`^log/[^/]+/(\d{20})-(\d+)-(\d+)-([0-9a-f]+)-([a-z2-7]{12})-(\d+)\.age$`)
	stateName = regexp.MustCompile(`^state/[^/]+/[a-z2-7]{12}-\d+-(\d+)\.age$`)
)

// SplitLocation splits the path of a run into that of its set, and its id. Any other location has
// no id.
func SplitLocation(location string) (set, id string) {
	match := runName.FindStringSubmatch(location)
	switch {
	case match == nil:
		return location, ""
	case match[1] == "":
		return ".", match[2]
	}
	return match[1], match[2]
}

func runKey(id string) string { return runsPrefix + id + suffix }

// idOf returns the id of the run with a key, or "".
func idOf(key string) string {
	_, id := SplitLocation(key)
	if _, err := time.Parse(idLayout, id); err != nil || key != runKey(id) {
		return ""
	}
	return id
}

// nextID returns the id of a run that begins now. It is above the newest, even if a clock was
// wrong.
func nextID(now time.Time, newest string) string {
	last, _ := time.Parse(idLayout, newest) // Without a run, it is the zero time.
	return max(now.UTC().Format(idLayout), last.Add(time.Second).Format(idLayout))
}

// folderOf returns the folder with one kind of a broker group's objects.
func folderOf(prefix, group string) string {
	return prefix + strings.ReplaceAll(url.PathEscape(group), ".", "%2E") + "/"
}

// logObject is an object with a piece of a log.
type logObject struct {
	backup.Piece
	key, token string
}

func logKey(group string, p backup.Piece, token string, size int) string {
	return fmt.Sprintf("%s%020d-%d-%d-%s-%s-%d%s",
		folderOf(logPrefix, group), p.From, p.To, p.Tail, p.Sum, token, size, suffix)
}

func parseLogKey(key string) (_ logObject, ok bool) {
	match := logName.FindStringSubmatch(key)
	if match == nil {
		return logObject{}, false
	}
	piece := backup.Piece{From: number(match[1]), To: number(match[2]), Tail: number(match[3]), Sum: match[4]}
	return logObject{Piece: piece, key: key, token: match[5]}, true
}

func stateKey(group, token string, index int64, size int) string {
	return fmt.Sprintf("%s%s-%d-%d%s", folderOf(statePrefix, group), token, index, size, suffix)
}

// sizeOf returns the size that the key of an object with data states. It is -1 for any other key.
func sizeOf(key string) int64 {
	for _, name := range []*regexp.Regexp{logName, stateName} {
		if match := name.FindStringSubmatch(key); match != nil {
			return number(match[len(match)-1])
		}
	}
	return -1
}

// number returns -1 for too many digits.
func number(digits string) int64 {
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return -1
	}
	return n
}

package conf

import (
	"cmp"
	"errors"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/base/nearest"
)

var (
	trailingComment = regexp.MustCompile(`(?s)(#|\s(//|<!--|!)).*`)
	thousands       = regexp.MustCompile(`^[1-9]\d{0,2}(,\d{3})+$`)
	quantity        = regexp.MustCompile(`^(\d{1,20}(?:\.\d{1,2})?)([a-z%]*)$`)
)

// unitMillis holds the length of each unit of time.
var unitMillis = map[string]int64{
	"ms": 1, "s": 1000, "sec": 1000, "seconds": 1000, "min": 60_000, "minutes": 60_000,
	"h": 3_600_000, "hour": 3_600_000, "hours": 3_600_000, "d": 86_400_000, "day": 86_400_000, "days": 86_400_000,
}

// plainValue removes a trailing comment, a final semicolon or comma, and quotes.
func plainValue(text string) string {
	text = strings.TrimSpace(trailingComment.ReplaceAllString(text, ""))
	return strings.TrimSpace(unquote(strings.TrimRight(text, ";,\x1a\u200b")))
}

func unquote(text string) string {
	for _, quotes := range [][2]string{{`"`, `"`}, {"'", "'"}, {"“", "”"}} {
		if rest, ok := strings.CutPrefix(text, quotes[0]); ok && strings.HasSuffix(rest, quotes[1]) {
			return strings.TrimSuffix(rest, quotes[1])
		}
	}
	return text
}

// intended rewrites another spelling of a value for set. It returns text if it recognizes none.
func (k Key) intended(text string) string {
	lower := strings.ToLower(text)
	switch {
	case len(text) > maxShown:
	case k.Type == "bool":
		return cmp.Or(intendedBool(lower), text)
	case k.Enum != nil:
		return cmp.Or(similarWord(lower, k.Enum...), text)
	case k.Type != "string":
		return cmp.Or(k.intendedNumber(lower), text)
	case k.form == "addrs", k.form == "peers", k.form == "hours":
		return strings.NewReplacer(",", ";", "，", ";", "；", ";", "：", ":").Replace(text)
	}
	return text
}

func intendedBool(text string) string {
	switch text {
	case "yes", "y", "on", "1":
		return "true"
	case "no", "n", "off", "0":
		return "false"
	}
	return similarWord(text, "true", "false")
}

// similarWord returns the only word that is at most one edit away from text, or "".
func similarWord(text string, words ...string) (found string) {
	for _, word := range words {
		if nearest.Distance(text, strings.ToLower(word)) <= 1 {
			if found != "" {
				return ""
			}
			found = word
		}
	}
	return found
}

// intendedNumber reads 75%, 0.75, 3d, 4 MB, 1,000, 1000L and 4*1024 in the key's unit. It returns
// "" unless the result is a whole number.
func (k Key) intendedNumber(text string) string {
	if thousands.MatchString(text) {
		return strings.ReplaceAll(text, ",", "")
	}
	product := big.NewRat(1, 1)
	for factor := range strings.SplitSeq(strings.NewReplacer(" ", "", "_", "").Replace(text), "*") {
		parts := quantity.FindStringSubmatch(factor)
		if parts == nil {
			return ""
		}
		n, _ := new(big.Rat).SetString(parts[1])
		product.Mul(product, n)
		unit := parts[2]
		size, sizeErr := Size("1" + unit)
		switch {
		case k.Unit == "%" && unit == "" && strings.Contains(factor, ".") && n.Cmp(big.NewRat(1, 1)) <= 0:
			product.Mul(product, big.NewRat(100, 1))
		case unit == "" || unit == "l" || unit == k.Unit:
		case k.Unit == "B" && sizeErr == nil:
			product.Mul(product, big.NewRat(size, 1))
		case unitMillis[unit] != 0 && unitMillis[k.Unit] != 0:
			product.Mul(product, big.NewRat(unitMillis[unit], unitMillis[k.Unit]))
		default:
			return ""
		}
	}
	if !product.IsInt() {
		return ""
	}
	return product.Num().String()
}

// fallback returns the value that replaces an invalid one, or false to leave the key as it is.
// Only timeouts are raised to their minimum: the lowest retention would delete messages.
func (k Key) fallback(text string) (string, bool) {
	if k.Type == "bool" { // Java reads every other text as false.
		return "false", k.Name != "allAckInSyncStateSet" && !k.mustBeValid()
	}
	n, err := strconv.ParseInt(k.intended(text), 10, 64)
	if k.Type == "string" || k.Apply == Startup || n <= 0 || err != nil && !errors.Is(err, strconv.ErrRange) {
		return "", false
	}
	if low, _ := strconv.ParseInt(k.Min, 10, 64); n < low {
		return k.Min, k.Unit == "ms"
	}
	return cmp.Or(k.Max, strconv.Itoa(math.MaxInt32)), k.Max != "" || k.Type == "int32"
}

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
	"github.com/castor-mq/castor/internal/base/typed"
)

var (
	thousands = regexp.MustCompile(`^[1-9]\d{0,2}(,\d{3})+$`)
	quantity  = regexp.MustCompile(`^(\d{1,20}(?:\.\d{1,2})?)([A-Za-z%]*)$`)
)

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
		return cmp.Or(k.intendedNumber(text), text)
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
		scale := typed.Scale(unit, k.Unit)
		switch {
		case k.Unit == "%" && unit == "" && strings.Contains(factor, ".") && n.Cmp(big.NewRat(1, 1)) <= 0:
			product.Mul(product, big.NewRat(100, 1))
		case unit == "" || strings.EqualFold(unit, "l") || unit == k.Unit:
		case scale != nil:
			product.Mul(product, scale)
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
	malformed := err != nil && !errors.Is(err, strconv.ErrRange)
	if k.Type == "string" || k.Apply == Startup || n <= 0 || malformed {
		return "", false
	}
	if low, _ := strconv.ParseInt(k.Min, 10, 64); n < low {
		return k.Min, k.Unit == "ms"
	}
	return cmp.Or(k.Max, strconv.Itoa(math.MaxInt32)), k.Max != "" || k.Type == "int32"
}

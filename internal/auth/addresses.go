package auth

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// addressList is a white list of RocketMQ 4.
type addressList []addressRange

// addressRange includes both of its ends.
type addressRange struct{ first, last netip.Addr }

func (l addressList) contains(addr netip.Addr) bool {
	return slices.ContainsFunc(l, func(r addressRange) bool { return !addr.Less(r.first) && !r.last.Less(addr) })
}

// parseAddresses reads a pattern: *, 10.0.0.1, 10.0.*.*, 10.0.1-9.*, 10.0.0.{1,2}, a list with
// commas, or one of these in IPv6.
func parseAddresses(pattern string) (list addressList, err error) {
	items := strings.TrimSpace(pattern)
	head := ""
	switch items {
	case "":
		return nil, nil
	case "*", "*.*.*.*", "*:*:*:*:*:*:*:*":
		items = "*.*,*:*"
	}
	if before, set, ok := strings.Cut(items, "{"); ok && strings.HasSuffix(set, "}") {
		head = before
		items = strings.TrimSuffix(set, "}")
	}
	for item := range strings.SplitSeq(items, ",") {
		r, ok := parseRange(head + strings.TrimSpace(item))
		if !ok {
			return nil, fmt.Errorf("%.100q is not an address pattern such as 10.0.1.*, 10.0.1-9.* or 10.0.0.{1,2}",
				pattern)
		}
		list = append(list, r)
	}
	return list, nil
}

func parseRange(text string) (r addressRange, ok bool) {
	separator := "."
	count := 4
	highest := "255"
	if strings.Contains(text, ":") {
		separator = ":"
		count = 8
		highest = "ffff"
	}
	parts := strings.Split(text, separator)
	for len(parts) < count && strings.HasSuffix(text, "*") && !strings.Contains(text, "::") {
		parts = append(parts, "*")
	}
	low := slices.Clone(parts)
	high := slices.Clone(parts)
	open := false
	for i, part := range parts {
		switch from, to, isRange := strings.Cut(part, "-"); {
		case part == "*":
			low[i] = "0"
			high[i] = highest
			open = true
		case open: // Only wildcards may follow a wildcard or a range.
			return r, false
		case isRange:
			low[i] = from
			high[i] = to
			open = true
		}
	}
	first, firstErr := netip.ParseAddr(strings.Join(low, separator))
	last, lastErr := netip.ParseAddr(strings.Join(high, separator))
	return addressRange{first, last}, firstErr == nil && lastErr == nil && !last.Less(first)
}

package membership

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
)

// ProxyPolicy decides which PROXY headers may name a client. The zero value trusts all of them.
type ProxyPolicy struct {
	// Restricted limits trust to headers that come from Networks or are signed with one of Keys.
	Restricted bool
	Networks   []netip.Prefix
	// Keys authenticate the headers of port keepers. The first one signs.
	Keys [][]byte
}

// Allows reports whether to accept a connection that comes from an address and starts with h.
func (p ProxyPolicy) Allows(from netip.Addr, h proxyproto.Header) bool {
	from = from.Unmap().WithZone("")
	return !p.Restricted || !h.Source.IsValid() ||
		slices.ContainsFunc(p.Networks, func(n netip.Prefix) bool { return n.Contains(from) }) ||
		slices.ContainsFunc(p.Keys, func(key []byte) bool { return hmac.Equal(mac(key, h), []byte(h.MAC)) })
}

// Sign returns h with a MAC, if there is a key.
func (p ProxyPolicy) Sign(h proxyproto.Header) proxyproto.Header {
	if len(p.Keys) > 0 {
		h.MAC = string(mac(p.Keys[0], h))
	}
	return h
}

func mac(key []byte, h proxyproto.Header) []byte {
	h.MAC = ""
	h.IsDirect = false // A broker of format level 7 skips it, and must get the same sum.
	sum := hmac.New(sha256.New, key)
	sum.Write(h.Bytes())
	return sum.Sum(nil)
}

// ParseNetworks reads IP addresses and CIDR blocks, separated by commas, semicolons or spaces.
func ParseNetworks(text string) (networks []netip.Prefix, err error) {
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(",; \t", r) }) {
		network, err := netip.ParsePrefix(word)
		if err != nil {
			ip, err := netip.ParseAddr(word)
			if err != nil {
				return nil, fmt.Errorf("%q is not an IP address or a CIDR block", word)
			}
			network = netip.PrefixFrom(ip.Unmap(), ip.Unmap().BitLen())
		}
		networks = append(networks, network)
	}
	return networks, nil
}

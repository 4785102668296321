package conf

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/castor-mq/castor/internal/base/typed"
)

// protectiveKey matches the keys without which a server trusts more peers, or does not encrypt.
var protectiveKey = regexp.MustCompile(`^(aclEnable|enableACL|auth(entic|oriz)ationEnabled|clusterSecretFile|` +
	`.*[tT]rustCertPath|tls\.(enable|client\.authServer|server\.(mode|authClient|need\.client\.auth)))$`)

// nearMiss is an unknown key that resembles a known one.
type nearMiss struct {
	Finding
	meant string
}

// refuseNearMisses adds an error for each unknown key that was evidently meant to protect the
// server. A key that asks for the default, or whose right spelling is set too, removes nothing.
func (l *loader) refuseNearMisses() {
	for _, miss := range l.nearMisses {
		k, declared := l.declared[miss.meant]
		if _, given := l.given[miss.meant]; given || !declared || !protectiveKey.MatchString(miss.meant) {
			continue
		}
		if value := typed.Plain(miss.Value); value != "" && !strings.EqualFold(k.intended(value), k.Default) {
			l.errs = append(l.errs, fmt.Errorf(
				"%s: the unknown key %s would leave the server open; write %s, or remove it",
				place(miss.Source, miss.Line), quoteOdd(miss.Key), miss.meant))
		}
	}
}

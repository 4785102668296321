package serverconf

import (
	"regexp"
	"sync"

	"github.com/castor-mq/castor/conf"
)

var passwordInURL = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`://[^/\s]*@`) })

// Masked hides a secret value, which Apache's servers send in clear.
func Masked(key, value string) string {
	if value != "" && conf.IsSecret(key) {
		return conf.Mask
	}
	return passwordInURL().ReplaceAllString(value, "://"+conf.Mask+"@")
}

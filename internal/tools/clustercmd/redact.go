package clustercmd

import (
	"maps"
	"regexp"
	"slices"

	"github.com/castor-mq/castor/conf"
)

// configText returns a configuration as a properties file. Apache's servers do not mask secrets.
func configText(config map[string]string) (text []byte) {
	for _, key := range slices.Sorted(maps.Keys(config)) {
		value := config[key]
		if value != "" && conf.IsSecret(key) {
			value = conf.Mask
		}
		text = conf.AppendProperty(text, key, value)
	}
	return text
}

// secretPlaces match the places where a secret can stand under a name that does not reveal it. The
// text between the two groups is masked.
var secretPlaces = []*regexp.Regexp{
	// The user and the password of a URL.
	regexp.MustCompile(`(\w\\?://)[^/\s"@]+(@)`),
	// The query of a URL, which may have a token.
	regexp.MustCompile(`(\w\\?://[^\s"?]+\?)[^\s"\\]+(?:\\[=:][^\s"\\]*)*()`),
	// A server logs the value of a key that it does not know, which may be a misspelt secret one.
	regexp.MustCompile(`(?m)("findings?": ?[^=\n]*=).*()$`),
}

// redact masks the secretPlaces of a text.
func redact(text []byte) []byte {
	for _, place := range secretPlaces {
		text = place.ReplaceAll(text, []byte("${1}"+conf.Mask+"${2}"))
	}
	return text
}

package clustercmd

import (
	"maps"
	"regexp"
	"slices"

	"github.com/castor-mq/castor/conf"
)

// configText returns a configuration as a properties file. Apache's servers do not mask secrets.
func configText(config map[string]string) (text []byte) {
	hasPassword := regexp.MustCompile(`(?s):.*@`) // As in user:password@host, with or without a scheme.
	for _, key := range slices.Sorted(maps.Keys(config)) {
		value := config[key]
		if value != "" && conf.IsSecret(key) || hasPassword.MatchString(value) {
			value = conf.Mask
		}
		text = conf.AppendProperty(text, key, value)
	}
	return text
}

// urlText matches the rest of a URL. It takes an escape as a whole, so that JSON stays valid.
const urlText = `(?:[^\s"\\]|\\.)*`

// secretPlaces match the places where a secret can stand under a name that does not reveal it. The
// text between the two groups is masked.
var secretPlaces = []string{
	// A URL in which the password cannot be told from the query.
	`(\w\\?://)` + urlText + `\?` + urlText + `@` + urlText + `()`,
	// The user and the password of a URL. People often fail to escape a / or an @ in them.
	`(\w\\?://)` + urlText + `(@)`,
	// The query of a URL, which may have a token.
	`(\w\\?://[^\s"?]+\?)[^\s"\\]+(?:\\[=:][^\s"\\]*)*()`,
	// A secret that stands alone on a line of a configuration is logged as a key without a value.
	`(` + string(conf.Unknown) + `: )[^=\n]*(=[=\\"]*(?: \(|"))`,
	// A server logs the value of a key that it does not know, which may be a misspelt secret one.
	`(?m)("findings?": ?[^=\n]*=).*()$`,
	// It also logs a stray word of its command line, which may be the value of a secret key.
	`(the argument )\\?".*( is ignored)`,
}

// redact masks the secretPlaces of a text.
func redact(text []byte) []byte {
	for _, place := range secretPlaces {
		text = regexp.MustCompile(place).ReplaceAll(text, []byte("${1}"+conf.Mask+"${2}"))
	}
	return text
}

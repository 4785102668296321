package clustercmd

import (
	"maps"
	"regexp"
	"slices"

	"github.com/castor-mq/castor/conf"
)

// configText returns a configuration as a properties file. Apache's servers do not mask secrets.
func configText(config map[string]string) (text []byte) {
	// A value can hold user:password@host, a comment, or another key that lacks a line of its own.
	hasPassword := regexp.MustCompile(`(?s):.*@|#|\s//|` + secretName + `["'\s=:]`)
	for _, key := range slices.Sorted(maps.Keys(config)) {
		value := config[key]
		isSecret := value != "" && conf.IsSecret(key)
		if isSecret || hasPassword.MatchString(value) {
			value = conf.Mask
		}
		text = conf.AppendProperty(text, key, value)
	}
	return text
}

// urlText matches the rest of a URL. It takes an escape as a whole, so that JSON stays valid.
const urlText = `(?:[^\s"\\]|\\.)*`

// stringText matches the rest of a JSON string or of a line.
const stringText = `(?:[^"\\\n]|\\.)*`

// secretName matches the end of the name of a secret, or of the file that holds one.
const secretName = `(?i:passw|pwd|secret|token|credential|accesskey|apikey|keypath|` +
	`authenticationuser|exporterheader)\w*`

// secretPlaces match the places where a secret can stand under a name that does not reveal it. The
// text between the two groups is masked.
var secretPlaces = []string{
	// A URL in which the password cannot be told from the query.
	`(\w\\?://)` + urlText + `\?` + urlText + `@` + urlText + `()`,
	// The user and the password of a URL. People often fail to escape a / or an @ in them.
	`(\w\\?://)` + urlText + `(@)`,
	// The query of a URL, which may have a token.
	`(\w\\?://[^\s"?]+\?)[^\s"\\]+(?:\\[=:][^\s"\\]*)*()`,
	// A secret that stands on a line of its own is logged as a key. The line's number remains.
	`(?m)(` + string(conf.Unknown) + `: ).*?( \(did you mean [\w.]+\?\)"|"\}$|$)`,
	// A server logs the value of a key that it does not know, which may be a misspelt secret one.
	`(?m)("findings?": ?[^=\n]*=).*()$`,
	// It also logs a stray word of its command line, which may be the value of a secret key.
	`(the argument |is given twice: )(?:for )?\\?".*( is ignored)`,
	`(set the key in the file or as \\?")` + stringText + `?(\\?")`,
	`(TZ is ignored: ).*()`,
	// A secret that was given to another key is quoted by the error about it.
	`(: [\w.]+=)` + stringText + `(: want )`,
	`(the server failed.*?\\")` + stringText + `(\\")`,
	`(field )` + stringText + `( not found in the keys)`,
	// The keys and errors of a change at run time. Another line names the keys that were applied.
	`("UPDATE_BROKER_CONFIG".*?"on": ?\[").*("\]?\})`,
	`(updated (?:keys|settings) are not in force.*?"detail": ?")` + stringText + `(: unknown key)`,
	// A secret that was given in place of the path of its file.
	`((?:` + secretName + `|tls\.server|tls\.client):? )` + stringText + `(: no such file|: file name too long)`,
	// A secret with its name, inside another text.
	`(` + secretName + `\\?[=:])(?:[^\s"\\]|\\.)` + stringText + `()`,
	// A client that has swapped its two keys gives its password as its name.
	`(User:).*?( is not found)`,
}

// redact masks the secretPlaces of a text.
func redact(text []byte) []byte {
	for _, place := range secretPlaces {
		text = regexp.MustCompile(place).ReplaceAll(text, []byte("${1}"+conf.Mask+"${2}"))
	}
	return text
}

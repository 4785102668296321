package clustercmd

import (
	"bytes"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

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

// secretWords are the ends of the names of secrets, or of the files that hold them.
var secretWords = []string{
	"passw", "pwd", "secret", "token", "credential", "accesskey", "apikey", "keypath", "authenticationuser",
	"exporterheader",
}

// secretName matches a name from one of secretWords on.
var secretName = `(?i:` + strings.Join(secretWords, "|") + `)\w*`

// secretPlace is a place in a line where a secret can stand under a name that does not reveal it.
type secretPlace struct {
	// pattern returns the expression for the place. The text between its two groups is masked.
	pattern func() *regexp.Regexp
	// Every match contains one of the cues, which are in lower case. The expressions need a second for each
	// megabyte, so they are tried only on the lines that have a cue.
	cues []string
}

func place(pattern string, cues ...string) secretPlace {
	return secretPlace{sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) }), cues}
}

var secretPlaces = []secretPlace{
	// A URL in which the password cannot be told from the query.
	place(`(\w\\?://)`+urlText+`\?`+urlText+`@`+urlText+`()`, "://"),
	// The user and the password of a URL. People often fail to escape a / or an @ in them.
	place(`(\w\\?://)`+urlText+`(@)`, "://"),
	// The query of a URL, which may have a token.
	place(`(\w\\?://[^\s"?]+\?)[^\s"\\]+(?:\\[=:][^\s"\\]*)*()`, "://"),
	// A secret that stands on a line of its own is logged as a key. The line's number remains.
	place(`(`+string(conf.Unknown)+`: ).*?( \(did you mean [\w.]+\?\)"|"\}$|$)`,
		strings.ToLower(string(conf.Unknown))),
	// A server logs the value of a key that it does not know, which may be a misspelt secret one.
	place(`("findings?": ?[^=\n]*=).*()$`, "finding"),
	// It also logs a stray word of its command line, which may be the value of a secret key.
	place(`(the argument |is given twice: )(?:for )?\\?".*( is ignored)`, "is ignored"),
	place(`(set the key in the file or as \\?")`+stringText+`?(\\?")`, "set the key"),
	place(`(TZ is ignored: ).*()`, "is ignored"),
	// A secret that was given to another key is quoted by the error about it.
	place(`(: [\w.]+=)`+stringText+`(: want )`, ": want "),
	place(`(the server failed.*?\\")`+stringText+`(\\")`, "the server failed"),
	place(`(field )`+stringText+`( not found in the keys)`, "not found"),
	// The keys and errors of a change at run time. Another line names the keys that were applied.
	place(`("UPDATE_BROKER_CONFIG".*?"on": ?\[").*("\]?\})`, "update_broker_config"),
	place(`(updated (?:keys|settings) are not in force.*?"detail": ?")`+stringText+`(: unknown key)`, "not in force"),
	// A secret that was given in place of the path of its file.
	place(`((?:`+secretName+`|tls\.server|tls\.client):? )`+stringText+`(: no such file|: file name too long)`,
		"no such file", "file name too long"),
	// A secret with its name, inside another text.
	place(`(`+secretName+`\\?[=:])(?:[^\s"\\]|\\.)`+stringText+`()`, secretWords...),
	// A client that has swapped its two keys gives its password as its name.
	place(`(User:).*?( is not found)`, "not found"),
}

// redact masks the secretPlaces of a text.
func redact(text []byte) []byte {
	masked := make([]byte, 0, len(text))
	for whole := range bytes.Lines(text) {
		line := bytes.TrimSuffix(whole, []byte("\n"))
		end := whole[len(line):]
		lower := strings.ToLower(strings.ToUpper(string(line))) // The expressions fold case, also that of a long s.
		hasCue := func(cue string) bool { return strings.Contains(lower, cue) }
		for _, p := range secretPlaces {
			if slices.ContainsFunc(p.cues, hasCue) {
				line = p.pattern().ReplaceAll(line, []byte("${1}"+conf.Mask+"${2}"))
			}
		}
		masked = append(append(masked, line...), end...)
	}
	return masked
}

package mqadmin

import (
	"cmp"
	"fmt"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode/utf32"
)

// charsetAliases maps Java's names, in lower case and without separators, to registered names.
var charsetAliases = map[string]string{
	"utf16": "UTF-16", "unicode": "UTF-16", "utf16be": "UTF-16BE", "utf16le": "UTF-16LE",
	"88591": "ISO-8859-1", "euccn": "GBK", "mswin936": "GBK", "ms950": "Big5", "cp950": "Big5",
	"windows950": "Big5", "ms949": "EUC-KR", "cp949": "EUC-KR", "euckr": "EUC-KR", "eucjp": "EUC-JP",
	"big5hkscs": "Big5", "koi8u": "KOI8-U", "tis620": "windows-874", "ms874": "windows-874",
}

// lookupCharset returns the encoding with a name that Java accepts.
func lookupCharset(name string) (encoding.Encoding, error) {
	key := strings.NewReplacer("-", "", "_", "").Replace(strings.TrimPrefix(strings.ToLower(name), "x-"))
	switch key {
	case "", "utf8", "ascii", "usascii":
		return encoding.Nop, nil
	case "utf32":
		return utf32.UTF32(utf32.BigEndian, utf32.UseBOM), nil
	case "utf32be":
		return utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM), nil
	case "utf32le":
		return utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM), nil
	}
	registered := cmp.Or(charsetAliases[key], name)
	if part, ok := strings.CutPrefix(key, "iso8859"); ok {
		registered = "ISO-8859-" + part
	}
	if e, err := ianaindex.IANA.Encoding(registered); err == nil && e != nil {
		return e, nil
	}
	// The HTML index adds aliases, and maps subsets such as GB2312 to their supersets.
	if e, err := htmlindex.Get(registered); err == nil && e != encoding.Replacement {
		return e, nil
	}
	return nil, fmt.Errorf("the charset %q is not supported", name)
}

// decodeText converts data to UTF-8. Decoders replace invalid sequences with U+FFFD.
func decodeText(charset encoding.Encoding, data []byte) string {
	text, err := charset.NewDecoder().Bytes(data)
	if err != nil {
		return strings.ToValidUTF8(string(data), "\uFFFD")
	}
	return string(text)
}

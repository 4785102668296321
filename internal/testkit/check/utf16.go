package check

import "golang.org/x/text/encoding/unicode"

// UTF16 returns a text as Windows PowerShell saves it.
func UTF16(text string) string {
	return Must(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text))
}

package auth

import (
	"fmt"
	"strings"
	"testing"
)

func TestAMalformedACLFileNamesItsOddCharacter(t *testing.T) {
	const account = "accounts:\n  - accessKey: shop\n"
	for text, want := range map[string]string{
		account + "\u00a0   secretKey: 12345678\n":                `line 3 has '\u00a0'`,
		account + "    secretKey:\u00a012345678\n    admin: true": `line 3 has '\u00a0'`,
		account + "    secretKey: 1234\u00a05678\n   admin: true": "",
	} {
		err := decodeYAML([]byte(text), new(plainDocument), true)
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "u00a0") != (want != "") {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

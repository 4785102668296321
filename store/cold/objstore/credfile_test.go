package objstore

import "testing"

func TestKeysAreReadAsTheyAreIssued(t *testing.T) {
	for _, text := range []string{
		`{"AccessKeyId":"a","AccessKeySecret":"s","SecurityToken":"t","Code":"Success"}`,
		`{"RequestId":"r","Credentials":{"AccessKeyId":"a","AccessKeySecret":"s","SecurityToken":"t"}}`,
		`{"TmpSecretId":"a","TmpSecretKey":"s","Token":"t","ExpiredTime":1}`,
		`{"Response":{"Credentials":{"TmpSecretId":"a","TmpSecretKey":"s","Token":"t"},"ExpiredTime":1}}`,
		`{"credentials":{"tmpSecretId":"a","tmpSecretKey":"s","sessionToken":"t"}}`,
	} {
		if v, err := parseCredentials([]byte(text)); err != nil || v != newValue("a", "s", "t") {
			t.Errorf("%s: got %v, %v", text, v, err)
		}
	}
}

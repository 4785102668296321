package objstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/castor-mq/castor/internal/base/textfile"
)

// maxSecretFileBytes bounds a file of credentials or with a token.
const maxSecretFileBytes = 64 << 10

// fileSource reads the credentials from a file. The client's own reader is not used, because a file
// can make it run a program or contact a sign-on service.
func (s *s3) fileSource(path string) fetchFunc {
	return func(ctx context.Context, current credentials.Value) (credentials.Value, error) {
		data, err := readSecretFile(path)
		if err != nil {
			return current, err
		}
		value, err := parseCredentials(data)
		if err == nil && value != current && current.AccessKeyID != "" {
			err = s.checkSuccessor(ctx, current, value)
		}
		if err != nil {
			return current, fmt.Errorf("%q: %w", path, err)
		}
		return value, nil
	}
}

// checkSuccessor fails if the server gives next a worse answer than current. A file that is half
// written can be well-formed, and a new key can take a while to become valid.
func (s *s3) checkSuccessor(ctx context.Context, current, next credentials.Value) error {
	nextRank, code := s.rank(ctx, next)
	if nextRank == accepted {
		return nil
	}
	if currentRank, _ := s.rank(ctx, current); currentRank == unanswered || nextRank < currentRank {
		return fmt.Errorf("the S3 server has not accepted its new keys (%s), so the previous ones stay in use", code)
	}
	return nil
}

// The outcomes of a request, from the worst to the best.
const (
	unanswered = iota
	unknownKeys
	denied
	accepted
)

// rank asks for an object that does not exist.
func (s *s3) rank(ctx context.Context, v credentials.Value) (outcome int, code string) {
	core, err := s.endpoint.client(credentials.New(&credentials.Static{Value: v}), s.transport, 1)
	if err == nil {
		var body io.ReadCloser
		body, _, _, err = core.GetObject(ctx, s.bucket, s.prefix+checkName+"keys", minio.GetObjectOptions{})
		if err == nil {
			_ = body.Close()
		}
	}
	switch response := minio.ToErrorResponse(err); {
	case err == nil || isNoSuchKey(err):
		return accepted, ""
	case slices.Contains(credentialCodes, response.Code):
		return unknownKeys, response.Code
	case response.StatusCode/100 == 4:
		return denied, fmt.Sprint("status ", response.StatusCode)
	}
	return unanswered, "no answer"
}

// readSecretFile returns a text without its byte order mark and the space around it.
func readSecretFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	data, err := io.ReadAll(io.LimitReader(f, maxSecretFileBytes+1))
	text, textErr := textfile.Decode(data)
	text = bytes.TrimSpace(text)
	switch {
	case err != nil:
		return nil, err
	case len(data) > maxSecretFileBytes:
		return nil, fmt.Errorf("the credentials file %q is larger than %d bytes", path, maxSecretFileBytes)
	case textErr != nil:
		return nil, fmt.Errorf("%q: %w", path, textErr)
	case len(text) == 0:
		return nil, fmt.Errorf("the credentials file %q is empty", path)
	}
	return text, nil
}

// parseCredentials reads Amazon's shared credentials file, or keys in JSON.
// The errors of both parsers are dropped, because they quote the input.
func parseCredentials(data []byte) (v credentials.Value, err error) {
	if bytes.HasPrefix(data, []byte("{")) {
		v, err = parseJSONCredentials(data)
	} else {
		v, err = parseProfiles(data)
	}
	v = newValue(strings.TrimSpace(v.AccessKeyID), strings.TrimSpace(v.SecretAccessKey),
		strings.TrimSpace(v.SessionToken))
	if err == nil && lacksKey(v) {
		err = errors.New("the access key or the secret key is blank")
	}
	if err == nil && !isWord(v.AccessKeyID+v.SecretAccessKey+v.SessionToken) {
		err = errors.New("a key or the session token holds a space or an odd character")
	}
	return v, err
}

func lacksKey(v credentials.Value) bool { return v.AccessKeyID == "" || v.SecretAccessKey == "" }

// issuedKeys has the names under which Amazon, Alibaba and Tencent issue keys, and the objects in which
// their token services wrap them. Letter case does not matter.
type issuedKeys struct {
	AccessKeyID, TmpSecretID, SecretID                        string
	SecretAccessKey, AccessKeySecret, TmpSecretKey, SecretKey string
	SessionToken, SecurityToken, Token                        string
	Response, Credentials                                     *issuedKeys
}

func parseJSONCredentials(data []byte) (credentials.Value, error) {
	k := &issuedKeys{}
	if json.Unmarshal(data, k) != nil {
		return credentials.Value{}, errors.New("the credentials' JSON is incomplete or malformed")
	}
	k = cmp.Or(k.Response, k)
	k = cmp.Or(k.Credentials, k)
	id := cmp.Or(k.AccessKeyID, k.TmpSecretID, k.SecretID)
	secret := cmp.Or(k.SecretAccessKey, k.AccessKeySecret, k.TmpSecretKey, k.SecretKey)
	if id == "" || secret == "" {
		return credentials.Value{}, errors.New(
			"the JSON lacks AccessKeyId (or TmpSecretId), or SecretAccessKey (or AccessKeySecret, TmpSecretKey)")
	}
	return newValue(id, secret, cmp.Or(k.SessionToken, k.SecurityToken, k.Token)), nil
}

func parseProfiles(data []byte) (credentials.Value, error) {
	data = bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
	file, err := ini.LoadSources(ini.LoadOptions{Insensitive: true, SpaceBeforeInlineComment: true}, data)
	if err != nil {
		return credentials.Value{}, errors.New("a line is neither a [profile] nor a key=value of AWS credentials")
	}
	var found []credentials.Value
	for _, profile := range file.Sections() {
		keys := profile.KeysHash()
		v := newValue(keys["aws_access_key_id"], keys["aws_secret_access_key"], keys["aws_session_token"])
		if profile.Name() == "default" && len(keys) > 0 {
			found = []credentials.Value{v}
			break
		}
		if len(keys) > 0 {
			found = append(found, v)
		}
	}
	switch {
	case len(found) > 1:
		return credentials.Value{}, errors.New("there are several profiles of AWS credentials, and none is [default]")
	case len(found) == 0 || lacksKey(found[0]):
		return credentials.Value{}, errors.New("the profile lacks aws_access_key_id or aws_secret_access_key")
	}
	return found[0], nil
}

package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	// maxAttempts is small because callers retry, and clients may be waiting.
	maxAttempts = 2
	// maxPutAttempts lets each request of an upload outlast about ten seconds of throttling.
	maxPutAttempts = 20
	uploadsPerPage = 1000
)

type s3 struct {
	core      *minio.Core
	uploader  *minio.Core // It makes maxPutAttempts.
	endpoint  endpoint
	keys      *keyring
	transport *transport
	bucket    string
	prefix    string // Empty, or ends with a slash.

	putOptions   minio.PutObjectOptions
	abandonAfter time.Duration
	suspended    suspended
}

func openS3(c Config, location string) (Store, error) {
	bucket, prefix, _ := strings.Cut(strings.TrimSuffix(location, "/")+"/", "/")
	if strings.ContainsAny(bucket, ":@") {
		return nil, errors.New("the location must be s3://bucket/prefix, without host or credentials")
	}
	if err := s3utils.CheckValidBucketName(bucket); err != nil {
		return nil, fmt.Errorf("invalid S3 bucket %q: %w", bucket, err)
	}
	if err := checkPrefix(prefix); err != nil {
		return nil, err
	}
	s := &s3{
		bucket: bucket, prefix: prefix, putOptions: minio.PutObjectOptions{DisableContentSha256: true},
		abandonAfter: defaultAbandonAfter, suspended: suspended{uploads: map[string]*upload{}},
	}
	var err error
	s.endpoint, err = resolveEndpoint(c, bucket)
	if err != nil {
		return nil, err
	}
	s.putOptions.ServerSideEncryption, err = encryption(c)
	if err != nil {
		return nil, err
	}
	s.transport, err = newTransport(c, s.endpoint.url.Hostname(), bucket)
	if err != nil {
		return nil, err
	}
	s.keys, err = s.newKeyring(c)
	if err != nil {
		return nil, err
	}
	creds := credentials.New(s.keys)
	s.core, err = s.endpoint.client(creds, s.transport, maxAttempts)
	if err != nil {
		return nil, err
	}
	s.uploader, err = s.endpoint.client(creds, s.transport, maxPutAttempts)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// encryption returns the headers that ask the server to encrypt an object, or nil.
func encryption(c Config) (encrypt.ServerSide, error) {
	switch {
	case !isWord(c.EncryptionKeyID):
		return nil, errors.New("objectStoreEncryptionKeyId holds a space or an odd character")
	case c.Encryption == "aws:kms":
		return encrypt.NewSSEKMS(c.EncryptionKeyID, nil)
	case c.Encryption != "" && c.Encryption != "AES256":
		return nil, fmt.Errorf("objectStoreEncryption=%q: want AES256 or aws:kms", c.Encryption)
	case c.EncryptionKeyID != "":
		return nil, errors.New("objectStoreEncryptionKeyId needs objectStoreEncryption=aws:kms")
	case c.Encryption == "AES256":
		return encrypt.NewSSE(), nil
	}
	return nil, nil
}

func (s *s3) String() string { return strings.TrimSuffix("s3://"+s.bucket+"/"+s.prefix, "/") }

func (s *s3) Close() error {
	s.abortSuspended()
	s.keys.close()
	s.transport.base.CloseIdleConnections()
	return nil
}

func (s *s3) Get(ctx context.Context, key string, offset, n int64) (_ io.ReadCloser, err error) {
	if err := CheckRange(key, offset, n); err != nil {
		return nil, err
	}
	defer s.explain(&err, opGet, key)
	var options minio.GetObjectOptions
	if n > 0 { // HTTP has no empty range.
		if err := options.SetRange(offset, offset+n-1); err != nil {
			return nil, err
		}
	}
	body, _, header, err := s.core.GetObject(ctx, s.bucket, s.prefix+key, options)
	if isNoSuchKey(err) {
		return nil, ErrNotFound
	}
	switch response := minio.ToErrorResponse(err); {
	case response.Code == "InvalidObjectState":
		return nil, ErrArchived
	case response.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return nil, ErrShort
	}
	if err != nil {
		return nil, err
	}
	got := header.Get("Content-Range")
	if n > 0 && !strings.HasPrefix(cmp.Or(got, "bytes 0-"), fmt.Sprintf("bytes %d-", offset)) {
		_ = body.Close()
		return nil, fmt.Errorf("asked for offset %d, but the server sent the range %q", offset, got)
	}
	return &exactReader{body, n}, nil
}

// isNoSuchKey requires an S3 error document, because the client also reports the plain 404 of a
// load balancer as NoSuchKey.
func isNoSuchKey(err error) bool {
	response := minio.ToErrorResponse(err)
	return response.Code == minio.NoSuchKey && response.XMLName.Local != ""
}

func (s *s3) Delete(ctx context.Context, key string) (err error) {
	if err := CheckKey(key); err != nil {
		return err
	}
	defer s.explain(&err, opDelete, key)
	if err := s.core.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{}); !isNoSuchKey(err) {
		return err
	}
	return nil
}

func (s *s3) List(ctx context.Context, prefix string, f func(Object) error) (err error) {
	if err := checkPrefix(prefix); err != nil {
		return err
	}
	defer s.explain(&err, opList, prefix)
	options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true}
	for info := range s.core.ListObjectsIter(ctx, s.bucket, options) {
		if info.Err != nil {
			return info.Err
		}
		key := strings.TrimPrefix(info.Key, s.prefix)
		if !strings.HasPrefix(info.Key, options.Prefix) || CheckKey(key) != nil {
			continue // Some servers list directories.
		}
		if err := f(Object{Key: key, Size: info.Size, Modified: info.LastModified}); err != nil {
			return err
		}
	}
	return ctx.Err() // The iterator ends without an error when it is cancelled.
}

func (s *s3) AbortUploads(ctx context.Context, prefix string, before time.Time) (err error) {
	if err := checkPrefix(prefix); err != nil {
		return err
	}
	defer s.explain(&err, opAbort, prefix)
	var keyMarker, idMarker string
	for {
		page, err := s.core.ListMultipartUploads(ctx, s.bucket, s.prefix+prefix, keyMarker, idMarker, "",
			uploadsPerPage)
		if err != nil {
			return err
		}
		for _, upload := range page.Uploads {
			if !strings.HasPrefix(upload.Key, s.prefix+prefix) {
				continue
			}
			err := s.abortIfOlder(ctx, upload, before)
			if err != nil && minio.ToErrorResponse(err).Code != minio.NoSuchUpload {
				return err
			}
		}
		repeatsPage := page.NextKeyMarker == keyMarker && page.NextUploadIDMarker == idMarker
		if !page.IsTruncated || repeatsPage {
			return nil
		}
		keyMarker = page.NextKeyMarker
		idMarker = page.NextUploadIDMarker
	}
}

func (s *s3) abortIfOlder(ctx context.Context, upload minio.ObjectMultipartInfo, before time.Time) error {
	if upload.Initiated.IsZero() {
		// SeaweedFS omits the start time, so the first part's time is used. An upload without
		// parts holds no data.
		list, err := s.core.ListObjectParts(ctx, s.bucket, upload.Key, upload.UploadID, 0, 1)
		if err != nil || len(list.ObjectParts) == 0 {
			return err
		}
		upload.Initiated = list.ObjectParts[0].LastModified
	}
	if !upload.Initiated.Before(before) {
		return nil
	}
	return s.core.AbortMultipartUpload(ctx, s.bucket, upload.Key, upload.UploadID)
}

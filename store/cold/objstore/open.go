package objstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"strings"
	"time"
	"unicode"
)

// Config selects a store. All fields but Location apply to S3 only.
type Config struct {
	// Location is a folder or s3://bucket/prefix. The store creates neither the folder nor the
	// bucket, so it cannot fill the disk below a file system that failed to mount.
	Location string
	// Endpoint is the URL of the S3 server. It is required.
	Endpoint string
	// Region is used in signatures. The default is the region in an Amazon endpoint, or us-east-1.
	Region string
	// The credentials are either these keys, or CredentialsFile, or Role. SessionToken is optional.
	AccessKey, SecretKey, SessionToken string
	// CredentialsFile holds keys that may change at any time.
	CredentialsFile string
	// Role is webIdentity, container or instance. Without it, no host but Endpoint is contacted and
	// no environment variable is read.
	Role string
	// RoleEndpoint, RoleARN and RoleTokenFile replace what Amazon's platforms provide for a role.
	RoleEndpoint, RoleARN, RoleTokenFile string
	// Encryption is the value of the header for server-side encryption: AES256 or aws:kms.
	Encryption string
	// EncryptionKeyID selects a key for aws:kms.
	EncryptionKeyID string
	// VirtualHost puts the bucket in the host name instead of the path. The endpoints of Amazon,
	// Google and Alibaba imply it.
	VirtualHost bool
	// CAFile holds PEM certificates that replace the system's roots.
	CAFile string
	// StallTimeout ends a request that has transferred nothing for this long. The default is 15 s.
	StallTimeout time.Duration
}

// Open returns the store that c describes. It does not access the store, so an error always means
// a bad configuration. An S3 store also implements io.Closer, which aborts its failed uploads.
func Open(c Config) (Store, error) {
	if rest, ok := strings.CutPrefix(c.Location, "s3://"); ok {
		return openS3(c, rest)
	}
	if c.Location == "" || strings.Contains(c.Location, "://") || strings.HasPrefix(c.Location, "s3:") {
		return nil, errors.New("the location must be a folder or s3://bucket/prefix")
	}
	if c.Endpoint != "" {
		return nil, fmt.Errorf("an S3 endpoint is set, but the location %q does not start with s3://", c.Location)
	}
	if c.Encryption+c.EncryptionKeyID+c.CredentialsFile+c.Role != "" {
		return nil, fmt.Errorf("the folder %q supports no objectStoreEncryption, objectStoreCredentialsFile or "+
			"objectStoreRole", c.Location)
	}
	dir, err := filepath.Abs(c.Location)
	if err != nil {
		return nil, err
	}
	return folder(dir), nil
}

// CheckKey returns an error unless key is a relative path without control characters, whose
// elements are not empty and do not start with a dot.
func CheckKey(key string) error {
	if !fs.ValidPath(key) || strings.Contains("/"+key, "/.") || strings.ContainsFunc(key, unicode.IsControl) {
		return fmt.Errorf("invalid object key %q", key)
	}
	return nil
}

// CheckRange returns an error if key is invalid, or if no object can have n bytes at offset.
func CheckRange(key string, offset, n int64) error {
	if offset < 0 || n < 0 || offset > math.MaxInt64-n {
		return fmt.Errorf("invalid range of %q: %d bytes at offset %d", key, n, offset)
	}
	return CheckKey(key)
}

func checkPrefix(prefix string) error {
	if CheckKey(prefix+"x") != nil {
		return fmt.Errorf("invalid key prefix %q", prefix)
	}
	return nil
}

// annotate adds the operation and the object to *err, if it is not nil.
func annotate(err *error, op string, s Store, key string) {
	if *err != nil {
		*err = fmt.Errorf("%s %q: %w", op, s.String()+"/"+key, *err)
	}
}

// readSource fills p from the source of a Put.
func readSource(r io.ReaderAt, p []byte, offset int64) error {
	if _, err := io.ReadFull(io.NewSectionReader(r, offset, int64(len(p))), p); err != nil {
		return fmt.Errorf("read the data to upload at offset %d: %w", offset, err)
	}
	return nil
}

// exactReader yields exactly the remaining bytes, or an error.
type exactReader struct {
	io.ReadCloser
	remaining int64
}

func (r *exactReader) Read(p []byte) (int, error) {
	if r.remaining == 0 {
		return 0, io.EOF
	}
	n, err := r.ReadCloser.Read(p[:min(int64(len(p)), r.remaining)])
	r.remaining -= int64(n)
	if err == io.EOF && r.remaining > 0 {
		err = fmt.Errorf("%d bytes are missing: %w", r.remaining, ErrShort)
	}
	return n, err
}

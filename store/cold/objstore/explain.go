package objstore

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
)

// operation is a kind of request, with the permission that it needs.
type operation struct{ name, permission string }

var (
	opPut = operation{"put", "write (s3:PutObject)"}
	// Tencent COS grants these apart from PutObject.
	opPutParts = operation{
		"put", "upload in parts (s3:PutObject, or InitiateMultipartUpload, UploadPart and CompleteMultipartUpload)",
	}
	// Without the right to list, Amazon answers a request for a missing object with 403.
	opGet    = operation{"get", "read (s3:GetObject, and s3:ListBucket if the object is missing)"}
	opDelete = operation{"delete", "delete (s3:DeleteObject)"}
	opList   = operation{"list", "list (s3:ListBucket)"}
	opAbort  = operation{
		"abort uploads of", "list and abort uploads (s3:ListBucketMultipartUploads, s3:AbortMultipartUpload)",
	}
)

// The error codes of Amazon and of other providers, by cause.
var (
	credentialCodes = []string{
		"InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "InvalidTokenId", "ExpiredToken",
		"TokenRefreshRequired", "InvalidSecurity", "InvalidSecurityToken", "SecurityTokenExpired",
	}
	pathStyleCodes = []string{
		"PathStyleDomainForbidden", "SecondLevelDomainForbidden", "VirtualHostDomainRequired", "InvalidPathAccess",
	}
	regionCodes = []string{
		"AuthorizationHeaderMalformed", "InvalidRegion", "PermanentRedirect", "TemporaryRedirect",
		"IllegalLocationConstraintException",
	}
)

// explained replaces the text of an error.
type explained struct {
	text  string
	cause error
}

func (e explained) Error() string { return e.text }
func (e explained) Unwrap() error { return e.cause }

// explain adds the likely cause and the server's error code to *err, and annotates it.
func (s *s3) explain(err *error, op operation, key string) {
	if response, ok := errors.AsType[minio.ErrorResponse](*err); ok {
		// A server may repeat the request's headers.
		text := fmt.Sprintf("%q: %q", s.keys.redact(response.Code), s.keys.redact(response.Error()))
		if slices.Contains(credentialCodes, response.Code) || response.StatusCode == http.StatusForbidden {
			if stale := s.keys.refused(); stale != nil {
				text += "; " + stale.Error()
			}
		}
		*err = explained{s.causeOfRefusal(response, op) + text, *err}
	} else if failure, ok := errors.AsType[*url.Error](*err); ok {
		*err = explained{s.causeOfFailure(failure) + s.keys.redact(failure.Err.Error()), *err}
	}
	annotate(err, op.name, s, key)
}

// causeOfRefusal returns the likely cause of an answer and a colon, or "" if it is unknown.
func (s *s3) causeOfRefusal(r minio.ErrorResponse, op operation) string {
	writes := op == opPut || op == opPutParts
	encrypts := writes && s.putOptions.ServerSideEncryption != nil
	status := r.StatusCode
	noBucket := r.Code == minio.NoSuchBucket || r.Code == "InvalidBucketName"
	unsupported := status == http.StatusBadRequest || status == http.StatusNotImplemented
	refusesEncryption := encrypts && unsupported
	switch {
	case slices.Contains(pathStyleCodes, r.Code):
		return "the server refuses path-style requests, set objectStoreVirtualHost=true: "
	case slices.Contains(credentialCodes, r.Code):
		return "the credentials are wrong or have expired, check " + s.keys.origin + ": "
	case r.Code == "RequestTimeTooSkewed":
		return "this machine's clock differs from the server's: "
	case slices.Contains(regionCodes, r.Code) || status/100 == 3:
		if r.Region != "" {
			return fmt.Sprintf("the bucket is in the region %q, check objectStoreRegion and objectStoreEndpoint: ",
				r.Region)
		}
		return "the bucket is served elsewhere, check objectStoreRegion and objectStoreEndpoint: "
	case status == http.StatusTooManyRequests || strings.HasPrefix(r.Code, "SlowDown"):
		return "the server throttles requests: "
	case r.XMLName.Local == "" && status/100 == 4:
		return "the answer is not that of an S3 server, check objectStoreEndpoint and objectStoreVirtualHost: "
	case noBucket && s.endpoint.virtualHost:
		return "the bucket does not exist, or the server needs objectStoreVirtualHost=false: "
	case noBucket:
		return "the bucket does not exist, create it or check coldStorePath and objectStoreEndpoint: "
	case strings.HasPrefix(r.Code, "KMS.") || refusesEncryption:
		return "check objectStoreEncryption and objectStoreEncryptionKeyId: "
	case status == http.StatusForbidden && writes:
		return "no permission to " + op.permission + ", or the bucket demands another objectStoreEncryption: "
	case status == http.StatusForbidden:
		return "no permission to " + op.permission + ", check " + s.keys.origin + " and the bucket's policy: "
	}
	return ""
}

// causeOfFailure is like causeOfRefusal for a request that got no answer.
func (s *s3) causeOfFailure(err *url.Error) string {
	_, unknownHost := errors.AsType[*net.DNSError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	settings := "objectStoreEndpoint"
	if s.endpoint.virtualHost {
		settings += " and whether the server needs objectStoreVirtualHost=false"
	}
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return "the server does not speak TLS, check the scheme of objectStoreEndpoint: "
	case untrusted:
		return "the server's certificate is not accepted, check objectStoreCAFile, " + settings + ": "
	case unknownHost:
		return "the host name does not resolve, check " + settings + ": "
	}
	return s.endpoint.url.String() + " does not answer, so it is down or objectStoreEndpoint is wrong: "
}

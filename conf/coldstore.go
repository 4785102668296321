package conf

import (
	"errors"
	"strings"
)

// ColdStore are the keys of cold storage.
type ColdStore struct {
	// Existing folder or s3://bucket/prefix to which full log segments are copied. All replicas of
	// a broker group must reach the same one. Empty: no cold storage.
	ColdStorePath string `conf:"coldStorePath" apply:"deny" scope:"process"`
	// Only read cold storage, as a copy of another cluster does. Nothing is uploaded or deleted
	// there, so newer segments stay on the local disks.
	ColdStoreReadOnly bool `conf:"coldStoreReadOnly" default:"false" apply:"deny" scope:"process"`
	// Age at which a segment in cold storage expires. -1 is unlimited, and 0 is refused. In a
	// broker group, only updateBrokerConfig can lower it.
	ColdStoreReservedTime int32 `conf:"coldStoreReservedTime" default:"720" min:"-1" unit:"h" apply:"hot" scope:"group" harm:"lower,deletes"`
	// Longest reserve.time that a topic can be given. Such a topic keeps the segments of all topics.
	ColdStoreMaxReserveTime int32 `conf:"coldStoreMaxReserveTime" default:"8760" min:"1" unit:"h" apply:"hot" scope:"group" harm:"lower"`
	// Delete all of the broker group's messages in cold storage and end the uploads. This cannot be
	// undone. In a broker group, it takes effect only through updateBrokerConfig.
	ColdStoreDeleteAll bool `conf:"coldStoreDeleteAll" default:"false" apply:"hot" scope:"group"`
	// Memory for blocks that were read from cold storage.
	ColdStoreCacheSize int64 `conf:"coldStoreCacheSize" default:"67108864" min:"1048576" unit:"B" apply:"restart" scope:"process"`
	// Longest time a request waits for a block from cold storage before it is answered SYSTEM_BUSY.
	ColdStoreReadTimeout int32 `conf:"coldStoreReadTimeout" default:"2000" min:"1" max:"60000" unit:"ms" apply:"restart" scope:"process"`
	// Bytes per second at which a segment is checked, then uploaded, then read back. 0 is unlimited.
	ColdStoreUploadBytesPerSecond int64 `conf:"coldStoreUploadBytesPerSecond" default:"268435456" min:"0" unit:"B" apply:"hot" scope:"process"`
	// Bytes per second at which the master reads all objects in turn to find damage, and another
	// replica those of its local segments. With 0 they only check that the objects exist.
	ColdStoreScrubBytesPerSecond int64 `conf:"coldStoreScrubBytesPerSecond" default:"262144" min:"0" unit:"B" apply:"hot" scope:"process"`

	// URL of the S3 service.
	ObjectStoreEndpoint string `conf:"objectStoreEndpoint" apply:"deny" scope:"process"`
	// Region of the bucket.
	ObjectStoreRegion string `conf:"objectStoreRegion" apply:"deny" scope:"process"`
	// Access key for the bucket.
	ObjectStoreAccessKey string `conf:"objectStoreAccessKey" apply:"deny" scope:"process"`
	// Secret key for the bucket.
	ObjectStoreSecretKey string `conf:"objectStoreSecretKey" apply:"deny" scope:"process"`
	// Session token of a temporary access key.
	ObjectStoreSessionToken string `conf:"objectStoreSessionToken" apply:"deny" scope:"process"`
	// File with the credentials for the bucket, in the format of Amazon's shared credentials file
	// or as JSON. A change needs no restart.
	ObjectStoreCredentialsFile string `conf:"objectStoreCredentialsFile" apply:"deny" scope:"process"`
	// Kind of role that provides the credentials for the bucket: webIdentity, container or
	// instance. Empty: no metadata or token service is contacted.
	ObjectStoreRole string `conf:"objectStoreRole" apply:"deny" scope:"process"`
	// URL of the service that issues the role's credentials. Empty: Amazon's.
	ObjectStoreRoleEndpoint string `conf:"objectStoreRoleEndpoint" apply:"deny" scope:"process"`
	// ARN of a webIdentity role. Empty: AWS_ROLE_ARN.
	ObjectStoreRoleArn string `conf:"objectStoreRoleArn" apply:"deny" scope:"process"`
	// File of the token for a webIdentity or container role. Empty: AWS_WEB_IDENTITY_TOKEN_FILE or
	// AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE.
	ObjectStoreRoleTokenFile string `conf:"objectStoreRoleTokenFile" apply:"deny" scope:"process"`
	// Server-side encryption that uploads ask for: AES256 or aws:kms. Empty: the bucket's default.
	ObjectStoreEncryption string `conf:"objectStoreEncryption" apply:"deny" scope:"process"`
	// KMS key for aws:kms. Empty: the provider's default key.
	ObjectStoreEncryptionKeyId string `conf:"objectStoreEncryptionKeyId" apply:"deny" scope:"process"`
	// Put the bucket in the host name instead of the path.
	ObjectStoreVirtualHost bool `conf:"objectStoreVirtualHost" default:"false" apply:"deny" scope:"process"`
	// PEM file of the certificates that the endpoint is verified against. Empty: the system's.
	ObjectStoreCAFile string `conf:"objectStoreCAFile" apply:"deny" scope:"process"`
}

func (c *ColdStore) checkColdStore() error {
	if c.ColdStoreReservedTime != 0 {
		return nil
	}
	return errors.New(
		"coldStoreReservedTime=0 is ambiguous: give hours, -1 to keep forever, or coldStoreDeleteAll=true")
}

// reportColdStore explains settings whose effect may be unexpected. Java's tiered store never turns
// cold storage on: its location may be private to one host, unused, or not yet created.
func (c *ColdStore) reportColdStore(r *Report) {
	effect := "messages are kept only for fileReservedTime; set coldStorePath to keep them longer"
	if c.ColdStorePath != "" {
		effect = "coldStorePath and coldStoreReservedTime apply instead"
	}
	for i, f := range r.Findings {
		if f.Key == "messageStorePlugIn" && f.Kind == NotSupported && strings.Contains(f.Value, "TieredMessageStore") {
			r.Findings[i].Detail = "the tiered store's keys and files are ignored: " + effect
		}
	}
	if c.ColdStoreDeleteAll {
		r.add(Finding{Kind: Suspicious, Key: "coldStoreDeleteAll", Value: "true",
			Detail: "on a single broker, it deletes all messages in cold storage; " +
				"with replicas, it takes effect only through updateBrokerConfig"})
	}
}

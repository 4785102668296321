package broker

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

func (b *testBroker) awaitColdCheck(prefix string) {
	b.t.Helper()
	b.until("the check is "+prefix, func() bool {
		return strings.HasPrefix(b.gauges.Status()["coldStoreCheck"], prefix)
	})
}

func TestColdStoreIsCheckedAtTheStart(t *testing.T) {
	t.Parallel()
	bucket := objstoretest.NewBucket(t)
	bucket.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		return objstoretest.Refuse(w, http.StatusForbidden, "PathStyleDomainForbidden")
	})
	b := startColdStoreBroker(t, "coldStorePath", "s3://cold", "objectStoreEndpoint", bucket.URL,
		"objectStoreAccessKey", "hidden-id", "objectStoreSecretKey", "hidden-key")
	b.awaitColdCheck("failed: ")
	b.equal("failing", b.gauges.Status()["coldStoreFailing"], "true")
	logged := fmt.Sprint(b.logs.FilterMessageSnippet("check of cold storage").All())
	b.equal("causes in the log", strings.Count(logged, "set objectStoreVirtualHost=true"), 1)
	b.client.send("T", 0, "served meanwhile")

	bucket.Intercept(nil)
	b.awaitColdCheck("ok")
	b.equal("failing", b.gauges.Status()["coldStoreFailing"], "false")
	b.equal("objects", len(bucket.Keys()), 0)
}

func TestColdStoreCredentialKeys(t *testing.T) {
	t.Parallel()
	const keysAsJSON = `{"AccessKeyId":"hidden-id","SecretAccessKey":"hidden-key","Token":"hidden-token"}`
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		check.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("RoleArn") == "arn" && r.FormValue("WebIdentityToken") == "hidden-identity" {
			_, _ = io.WriteString(w, `<AssumeRoleWithWebIdentityResponse
				xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
				<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>hidden-id</AccessKeyId>
				<SecretAccessKey>hidden-key</SecretAccessKey><SessionToken>hidden-token</SessionToken>
				</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`)
		}
	}))
	t.Cleanup(sts.Close)
	bucket := objstoretest.NewBucket(t)
	bucket.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		encrypted := r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id") == "k1"
		// Only the request that begins an object names its encryption.
		creates := (r.Method == http.MethodPut || r.Method == http.MethodPost) && !r.URL.Query().Has("uploadId")
		return (r.Header.Get("X-Amz-Security-Token") != "hidden-token" || creates && !encrypted) &&
			objstoretest.Refuse(w, http.StatusForbidden, "AccessDenied")
	})
	for _, keys := range []map[string]string{
		{
			"objectStoreAccessKey": "hidden-id", "objectStoreSecretKey": "hidden-key",
			"objectStoreSessionToken": "hidden-token",
		},
		{"objectStoreCredentialsFile": file(keysAsJSON)},
		{
			"objectStoreRole": "webIdentity", "objectStoreRoleEndpoint": sts.URL, "objectStoreRoleArn": "arn",
			"objectStoreRoleTokenFile": file("hidden-identity"),
		},
	} {
		keys["coldStorePath"], keys["objectStoreEndpoint"] = "s3://cold", bucket.URL
		keys["objectStoreEncryption"], keys["objectStoreEncryptionKeyId"] = "aws:kms", "k1"
		b := startBroker(t, keys)
		b.awaitColdCheck("ok")
		shown := fmt.Sprint(string(b.client.ok(code.GetBrokerConfig, nil, nil).Body), b.gauges.Status(), b.logs.All())
		if strings.Contains(shown, "hidden-") {
			t.Errorf("a credential is shown: %s", shown)
		}
		for key := range keys {
			b.client.refused(code.UpdateBrokerConfig, nil, key+"=x", code.NoPermission, "")
		}
	}
}

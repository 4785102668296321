package objstore

// The tests of this file name real hosts, so they only compute values and never send a request.

import (
	"crypto/tls"
	"net"
	"net/url"
	"strings"
	"testing"
)

func TestAmazonEndpoints(t *testing.T) {
	const private = "bucket.vpce-1a2b.s3.eu-west-1.vpce.amazonaws.com"
	for _, test := range []struct{ host, region, want string }{
		{"s3.amazonaws.com", "", "s3.us-east-1.amazonaws.com"},
		{"s3.amazonaws.com", "eu-west-1", "s3.eu-west-1.amazonaws.com"},
		{"s3-eu-west-1.amazonaws.com", "", "s3.eu-west-1.amazonaws.com"},
		{"s3.eu-west-1.amazonaws.com:443", "eu-west-1", "s3.eu-west-1.amazonaws.com"},
		{"s3.dualstack.eu-west-1.amazonaws.com", "", "s3.dualstack.eu-west-1.amazonaws.com"},
		{"s3.cn-north-1.amazonaws.com.cn", "", "s3.cn-north-1.amazonaws.com.cn"},
		{"s3-fips.us-east-2.amazonaws.com", "", "s3-fips.us-east-2.amazonaws.com"},
		{private, "", private},
		{"s3.eu-west-1.amazonaws.com", "us-east-2", "is in the region eu-west-1, but objectStoreRegion is us-east-2"},
		{"s3.amazonaws.com", "eu-wets-1", `knows no Amazon region "eu-wets-1"`},
		{"s3.moon-1.amazonaws.com", "", `knows no Amazon region "moon-1"`},
	} {
		e, err := resolveEndpoint(Config{Endpoint: "https://" + test.host, Region: test.region}, "cold")
		if err != nil && !strings.Contains(err.Error(), test.want) ||
			err == nil && (e.url.Hostname() != test.want || e.hostOfRequests("cold") != test.want) {
			t.Errorf("%s in %q: got %v, %v", test.host, test.region, e.url, err)
		}
	}
}

func TestResolveRole(t *testing.T) {
	const amazon, other = "https://s3.eu-west-1.amazonaws.com", "https://s3.example.com"
	identity := envRoleARN + "=arn " + envIdentityFile + "=/token"
	for _, test := range []struct {
		c         Config
		env, want string
	}{
		{Config{Role: "webIdentity"}, identity, "https://sts.eu-west-1.amazonaws.com arn /token"},
		{
			Config{Role: "webIdentity", Endpoint: "https://s3.cn-north-1.amazonaws.com.cn"},
			identity, "https://sts.cn-north-1.amazonaws.com.cn arn /token",
		},
		{
			Config{Role: "webIdentity", RoleEndpoint: other, RoleARN: "mine", RoleTokenFile: "/mine"},
			identity, other + " mine /mine",
		},
		{Config{Role: "webIdentity"}, envRoleARN + "=arn", "set objectStoreRoleTokenFile"},
		{Config{Role: "webIdentity"}, envIdentityFile + "=/token", "and objectStoreRoleArn"},
		{Config{Role: "webIdentity", Endpoint: other}, identity, "objectStoreRoleEndpoint must be set"},
		{Config{Role: "container"}, envRelativeURI + "=/v2/id", "http://169.254.170.2/v2/id  "},
		{
			Config{Role: "container"}, envFullURI + "=http://169.254.170.23/v1 " + envContainerFile + "=/token",
			"http://169.254.170.23/v1  /token",
		},
		{Config{Role: "container"}, envFullURI + "=http://[fd00:ec2::23]/v1", "http://[fd00:ec2::23]/v1  "},
		{Config{Role: "container", RoleEndpoint: other}, envRelativeURI + "=/v2/id", other + "  "},
		{Config{Role: "container"}, "", "set objectStoreRoleEndpoint"},
		{Config{Role: "container"}, envRelativeURI + "=.example.com/", "to a path"},
		{Config{Role: "container"}, envFullURI + "=http://example.com/", "HTTPS or local"},
		{Config{Role: "container", Endpoint: other}, envRelativeURI + "=/v2/id", "objectStoreRoleEndpoint must be set"},
		{Config{Role: "container", RoleEndpoint: other}, identity, envIdentityFile + " belongs to another kind"},
		{Config{Role: "container", RoleEndpoint: other, RoleARN: "arn"}, "", "objectStoreRoleArn is only for"},
		{Config{Role: "instance"}, "", "http://169.254.169.254  "},
		{Config{Role: "instance", Endpoint: other}, "", "objectStoreRoleEndpoint must be set"},
		{Config{Role: "instance"}, identity, "another kind"},
		{Config{Role: "instance"}, envRelativeURI + "=/v2/id", "another kind"},
		{Config{Role: "instance"}, envFullURI + "=" + other, "another kind"},
		{Config{Role: "instance", RoleTokenFile: "/token"}, "", "TokenFile is not for"},
		{Config{Role: "instance", RoleEndpoint: "http://a:hunter2@example.com"}, "", "without a user"},
		{Config{Role: "true"}, identity, "want webIdentity, container or instance"},
	} {
		env := map[string]string{}
		for pair := range strings.FieldsSeq(test.env) {
			name, value, _ := strings.Cut(pair, "=")
			env[name] = value
		}
		if test.c.Endpoint == "" {
			test.c.Endpoint = amazon
		}
		e, err := resolveEndpoint(test.c, "cold")
		if err != nil {
			t.Fatal(err)
		}
		r, err := resolveRole(test.c, e, func(name string) string { return env[name] })
		if err != nil && (!strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "hunter2")) ||
			err == nil && r.url.String()+" "+r.arn+" "+r.tokenFile != test.want {
			t.Errorf("%+v with %q: got %+v, %v", test.c, test.env, r, err)
		}
	}
}

func TestVirtualHostIsSuspected(t *testing.T) {
	for _, cause := range []error{&net.DNSError{}, &tls.CertificateVerificationError{}} {
		for _, virtualHost := range []bool{false, true} {
			s := &s3{endpoint: endpoint{virtualHost: virtualHost}}
			got := s.causeOfFailure(&url.Error{Err: cause})
			if strings.Contains(got, "objectStoreVirtualHost=false") != virtualHost {
				t.Errorf("%T with %t: %s", cause, virtualHost, got)
			}
		}
	}
}

func TestRedact(t *testing.T) {
	const long = "0123456789abcdefghij"
	for text, want := range map[string]string{
		"a " + long + " b 012": "a ****** b ******", "a " + long[:18] + "...": "a ******", "none": "none",
	} {
		if got := redact(text, "", "012", long); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

var credentialFiles = map[string]string{
	"[default]\naws_access_key_id = id\naws_secret_access_key = hunter2/+=\n":                  "id hunter2/+= ",
	"AWS_ACCESS_KEY_ID=\"id\"\r\nAWS_SECRET_ACCESS_KEY=hunter2#1 # old\r\naws_session_token=t": "id hunter2#1 t",
	"[mq]\raws_access_key_id=id\raws_secret_access_key=hunter2":                                "id hunter2 ",
	"[a]\naws_access_key_id=a\n[default]\naws_access_key_id=id\naws_secret_access_key=hunter2": "id hunter2 ",
	`{"Version":1,"AccessKeyId":"id","SecretAccessKey":"hunter2","SessionToken":"t"}`:          "id hunter2 t",
	`{"AccessKeyId":" id ","SecretAccessKey":"hunter2","Token":"t"}`:                           "id hunter2 t",

	"[a]\naws_access_key_id=a\n[b]\naws_access_key_id=b":           "several profiles",
	"[default]\ncredential_process=/bin/echo hunter2":              "lacks aws_access_key_id",
	"[default]\naws_access_key_id=id\naws_secret_access_key=":      "lacks aws_access_key_id",
	"aws_access_key_id=id\naws_secret_access_key=hunter2\u00a0two": "odd character",
	`{"AccessKeyId":" ","SecretAccessKey":"hunter2"}`:              "blank",
	"hunter2": "neither",
	`{"AccessKeyId":"id","SecretAccessKey":"hunter2`: "incomplete",
	`{"SecretAccessKey":"hunter2"}`:                  "lacks AccessKeyId",
}

func TestParseCredentials(t *testing.T) {
	for text, want := range credentialFiles {
		v, err := parseCredentials([]byte(text))
		if err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2")) ||
			err == nil && v.AccessKeyID+" "+v.SecretAccessKey+" "+v.SessionToken != want {
			t.Errorf("%q: got %+v, %v", text, v, err)
		}
	}
}

func FuzzParseCredentials(f *testing.F) {
	for text := range credentialFiles {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		v, err := parseCredentials([]byte(text))
		if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "" || !isWord(v.AccessKeyID+v.SessionToken)) ||
			err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %+v, %v", v, err)
		}
	})
}

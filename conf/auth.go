package conf

import (
	"fmt"
	"slices"
	"strings"
)

// Auth are the keys of access control for clients and tools.
type Auth struct {
	// Require a user's signature on every request.
	AuthenticationEnabled bool `conf:"authenticationEnabled" default:"false" apply:"deny" scope:"group"`
	// Require an ACL that allows the request.
	AuthorizationEnabled bool `conf:"authorizationEnabled" default:"false" apply:"deny" scope:"group"`
	// Serve the requests that the checks would refuse, and only log and count them.
	AuthLogOnly bool `conf:"authLogOnly" default:"false" apply:"deny" scope:"group"`
	// Request codes and gRPC message names that need no signature, separated by commas.
	AuthenticationWhitelist string `conf:"authenticationWhitelist" apply:"deny" scope:"group"`
	// Request codes and gRPC message names that need no ACL, separated by commas.
	AuthorizationWhitelist string `conf:"authorizationWhitelist" apply:"deny" scope:"group"`
	// A super user that is created once, as JSON with username and password, or as file:PATH.
	InitAuthenticationUser string `conf:"initAuthenticationUser" apply:"deny" scope:"process"`
	// The super user that signs this server's own requests, as JSON with accessKey and secretKey, or as file:PATH.
	InnerClientAuthenticationCredentials string `conf:"innerClientAuthenticationCredentials" apply:"deny" scope:"process"`
	// Check signatures and permissions against the ACL files of RocketMQ 4.
	AclEnable bool `conf:"aclEnable" default:"false" apply:"deny" scope:"group"`
	// The main ACL file, under rocketmqHome. Files under conf/acl are read too.
	AclFilePath string `conf:"aclFilePath" default:"conf/plain_acl.yml" apply:"deny" scope:"process"`
	// Turn the accounts of the ACL files into replicated users, once each.
	MigrateAuthFromV1Enabled bool `conf:"migrateAuthFromV1Enabled" default:"false" apply:"deny" scope:"process"`
	// File with the keys that encrypt stored passwords, one per line. The first key encrypts.
	AuthKeyPath string `conf:"authKeyPath" apply:"deny" scope:"process"`
	// Java class. Only Apache RocketMQ's own is accepted.
	AuthenticationProvider string `conf:"authenticationProvider" apply:"deny" scope:"process"`
	// Java class. Only Apache RocketMQ's own is accepted.
	AuthorizationProvider string `conf:"authorizationProvider" apply:"deny" scope:"process"`
	// Java class. Only Apache RocketMQ's own are accepted.
	AuthenticationMetadataProvider string `conf:"authenticationMetadataProvider" apply:"deny" scope:"process"`
	// Java class. Only Apache RocketMQ's own are accepted.
	AuthorizationMetadataProvider string `conf:"authorizationMetadataProvider" apply:"deny" scope:"process"`
	// Java class. With either of Apache RocketMQ's, every request is checked.
	AuthenticationStrategy string `conf:"authenticationStrategy" apply:"deny" scope:"process"`
	// Java class. With either of Apache RocketMQ's, every request is checked.
	AuthorizationStrategy string `conf:"authorizationStrategy" apply:"deny" scope:"process"`

	// ProvidedKeyPath is no key. It is the file that KeyVariable names, whose keys follow those of authKeyPath.
	ProvidedKeyPath string
}

// KeyVariable names the key file that castor server or the Helm chart provides. It is no setting, so that a
// release which does not know it neither encrypts with it during an upgrade nor refuses the way back.
const KeyVariable = "CASTOR_AUTH_KEY_FILE"

// checkAuthClasses refuses plug-ins, which may enforce restrictions that would be lost.
func (a *Auth) checkAuthClasses() error {
	if !a.AuthenticationEnabled && !a.AuthorizationEnabled {
		return nil
	}
	for _, p := range [][2]string{
		{"authenticationProvider", a.AuthenticationProvider},
		{"authorizationProvider", a.AuthorizationProvider},
		{"authenticationMetadataProvider", a.AuthenticationMetadataProvider},
		{"authorizationMetadataProvider", a.AuthorizationMetadataProvider},
		{"authenticationStrategy", a.AuthenticationStrategy},
		{"authorizationStrategy", a.AuthorizationStrategy},
	} {
		key := p[0]
		class := p[1]
		variant := strings.TrimSuffix(class[strings.LastIndex(class, ".")+1:], "A"+key[1:])
		builtIn := strings.HasPrefix(class, "org.apache.rocketmq.") &&
			slices.Contains([]string{"Default", "Local", "Proxy", "Stateless", "Stateful"}, variant)
		if class != "" && !builtIn {
			return fmt.Errorf("%s: %s is a Java plug-in, which cannot be loaded", key, quoteOdd(class))
		}
	}
	return nil
}

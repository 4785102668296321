package membership

import "github.com/castor-mq/castor/internal/format"

// Enforced reports whether a process with this configuration requires a proof of membership.
func Enforced(config map[string]string) bool {
	return config["clusterSecretFile"]+config["clusterTrustCertPath"] != "" && config["clusterAuthMode"] != "permissive"
}

// Exposures lists the access that a process's configuration leaves open, each with its remedy. level
// is that of a broker's store.
func Exposures(config map[string]string, level format.Level) (open []string) {
	add := func(exposed bool, text string) {
		if exposed {
			open = append(open, text)
		}
	}
	on := func(key string) bool { return config[key] == "true" }
	_, hasUsers := config["authenticationEnabled"]
	authenticates := on("authenticationEnabled") || on("aclEnable")
	add(hasUsers && !authenticates, "anyone can send, consume and administer (set authenticationEnabled)")
	authorizes := on("authorizationEnabled") || on("aclEnable")
	add(authenticates && !authorizes, "every user can use every topic and group (set authorizationEnabled)")
	add(authenticates && on("authLogOnly"), "requests that fail access control are served (remove authLogOnly)")
	remedy := "set clusterSecretFile"
	isPermissive := config["clusterAuthMode"] == "permissive"
	usersStandIn := false
	switch hasSecret := config["clusterSecretFile"]+config["clusterTrustCertPath"] != ""; {
	case hasSecret || isPermissive:
		remedy = "set clusterAuthMode=enforcing"
	case !authenticates || on("authLogOnly"):
	case on("enableJavaReplication"):
		remedy = "remove enableJavaReplication"
	case level < format.Level8:
		remedy = "run castor upgrade finish"
	default:
		usersStandIn = true
	}
	add(!Enforced(config) && !usersStandIn, "anyone can act as a server of this cluster ("+remedy+")")
	add(!Enforced(config) && !authenticates && config["trustedProxyAddresses"] == "",
		"a PROXY header can claim any client address (set trustedProxyAddresses)")
	add(on("enableJavaReplication"), "Java's replication protocol is unprotected (remove enableJavaReplication)")
	add(config["tls.server.mode"] != "enforcing", "clients can connect unencrypted (set tls.server.mode=enforcing)")
	return open
}

package membership

// Enforced reports whether a process with this configuration requires a proof of membership.
func Enforced(config map[string]string) bool {
	return config["clusterSecretFile"]+config["clusterTrustCertPath"] != "" && config["clusterAuthMode"] != "permissive"
}

// Exposures lists the access that a process's configuration leaves open, each with its remedy.
func Exposures(config map[string]string) (open []string) {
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
	remedy := "clusterSecretFile"
	if config["clusterSecretFile"]+config["clusterTrustCertPath"] != "" || config["clusterAuthMode"] == "permissive" {
		remedy = "clusterAuthMode=enforcing"
	}
	usersStandIn := authenticates && !on("authLogOnly") && config["clusterAuthMode"] != "permissive"
	add(!Enforced(config) && !usersStandIn, "anyone can act as a server of this cluster (set "+remedy+")")
	add(!Enforced(config) && !authenticates && config["trustedProxyAddresses"] == "",
		"a PROXY header can claim any client address (set trustedProxyAddresses)")
	add(on("enableJavaReplication"), "Java's replication protocol is unprotected (remove enableJavaReplication)")
	add(config["tls.server.mode"] != "enforcing", "clients can connect unencrypted (set tls.server.mode=enforcing)")
	return open
}

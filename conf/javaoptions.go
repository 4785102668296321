package conf

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/typed"
)

// javaOptionSource is the source of findings about -D options.
const javaOptionSource = "Java option -D"

// propertyKeys maps the system properties that Java reads, other than tls.*, to keys. A strong
// property overrides the file.
var propertyKeys = map[string]struct {
	key    string
	strong bool
}{
	"rocketmq.acl.plain.file":                     {"aclFilePath", false},
	"rocketmq.home.dir":                           {"rocketmqHome", false},
	"rocketmq.namesrv.addr":                       {"namesrvAddr", false},
	"rocketmq.namesrv.domain":                     {"rmqAddressServerDomain", false},
	"rocketmq.namesrv.domain.subgroup":            {"rmqAddressServerSubGroup", false},
	"rocketmq.broker.multiPathSplitter":           {"rocketmq.broker.multiPathSplitter", true},
	"rocketmq.broker.rebalance.lockMaxLiveTime":   {"lockMaxLiveTime", false},
	"rocketmq.zone":                               {"brokerZone", false},
	"com.rocketmq.remoting.frameMaxLength":        {"frameMaxLength", false},
	"com.rocketmq.remoting.socket.sndbuf.size":    {"serverSocketSndBufSize", false},
	"com.rocketmq.remoting.socket.rcvbuf.size":    {"serverSocketRcvBufSize", false},
	"rocketmq.broker.diskSpaceWarningLevelRatio":  {"diskSpaceWarningLevelRatio", true},
	"rocketmq.broker.diskSpaceCleanForciblyRatio": {"diskSpaceCleanForciblyRatio", true},
}

// processProperties are applied by the commands and do not correspond to a key.
var processProperties = []string{"user.home", "user.timezone", "tls.config.file"}

// JavaProperties returns the -Dname=value options that Apache RocketMQ's scripts would give to the
// JVM. Other options, such as heap sizes, are ignored. The last value of a name counts.
func JavaProperties(env func(string) (string, bool)) map[string]string {
	properties := map[string]string{}
	for _, variable := range []string{"JAVA_TOOL_OPTIONS", "JAVA_OPT", "JAVA_OPT_EXT"} {
		text, _ := env(variable)
		for word := range strings.FieldsSeq(typed.Unquote(text)) {
			if option, ok := strings.CutPrefix(typed.Unquote(word), "-D"); ok {
				name, value, _ := strings.Cut(option, "=")
				properties[name] = typed.Unquote(value)
			}
		}
	}
	return properties
}

// UserHome returns the directory of the default paths: -Duser.home, or else the home directory.
func UserHome(env func(string) (string, bool)) string {
	return cmp.Or(JavaProperties(env)["user.home"], homeDir(env))
}

// applyProperties applies either the weak or the strong properties. It reports the unused ones
// together with the weak.
func (l *loader) applyProperties(properties map[string]string, strong bool) {
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		target := propertyKeys[name]
		if strings.HasPrefix(name, "tls.") {
			target.key = name
			target.strong = true
		}
		if target.strong != strong || slices.Contains(processProperties, name) {
			continue
		}
		if _, ok := l.declared[target.key]; ok {
			l.set(javaOptionSource, 0, target.key, properties[name])
			continue
		}
		detail := "no effect"
		if _, ok := l.declared[name]; ok {
			detail = "no effect, as in Java; use the file or " + Variable(name)
		}
		l.report.add(Finding{NotSupported, javaOptionSource, 0, name, properties[name], detail})
	}
}

// completeJavaTLS adds the defaults that -Dtls.server.mode=enforcing relies on in Java.
func (l *loader) completeJavaTLS(properties map[string]string) {
	value := l.textOf
	if properties["tls.server.mode"] == "" || value("tls.server.mode") != "enforcing" {
		return
	}
	if l.given["tls.enable"] == "" {
		l.set(javaOptionSource, 0, "tls.enable", "true")
	}
	checksPeers := value("tls.server.need.client.auth") != "none" || value("tls.server.authClient") == "true" ||
		value("tls.client.authServer") == "true"
	if l.given["tls.test.mode.enable"] == "" && value("tls.server.certPath") == "" && !checksPeers {
		l.set(javaOptionSource, 0, "tls.test.mode.enable", "true")
		l.report.adjusted("tls.test.mode.enable", "true", "no tls.server.certPath: the certificate is self-signed")
	}
}

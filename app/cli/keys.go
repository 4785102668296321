package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/nearest"
)

// clientSettings are those of Java's ClientConfig that scripts also send to servers.
var clientSettings = []string{
	"vipChannelEnabled", "instanceName", "clientIP", "pollNameServerInterval", "heartbeatBrokerInterval",
	"persistConsumerOffsetInterval", "mqClientApiTimeout",
}

// IsSetting reports whether Castor or Apache RocketMQ has a setting of this name.
func IsSetting(name string) bool {
	if slices.Contains(clientSettings, name) {
		return true
	}
	servers := []conf.Component{&conf.Broker{}, &conf.Namesrv{}, &conf.Controller{}, &conf.Proxy{}, &conf.Container{}}
	return slices.ContainsFunc(servers, func(c conf.Component) bool {
		return slices.ContainsFunc(conf.Keys(c), func(k conf.Key) bool { return k.Name == name }) ||
			slices.ContainsFunc(conf.Unsupported(c), func(k conf.JavaKey) bool { return k.Name == name })
	})
}

// settingsByWord has the settings that people look for under the words of other products.
var settingsByWord = []struct{ word, setting string }{
	{"retention", "fileReservedTime"}, {"maxage", "fileReservedTime"}, {"messagettl", "fileReservedTime"},
	{"maxmessagebytes", "maxMessageSize"}, {"messagemaxbytes", "maxMessageSize"}, {"maxpayload", "maxMessageSize"},
	{"fsync", "flushDiskType"}, {"autocreatetopic", "autoCreateTopicEnable"},
	{"numpartitions", "defaultTopicQueueNums"},
}

// SettingHint is nearest.Hint for the name of a setting. It prefers the setting that a common word
// means to one whose name merely contains that word.
func SettingHint(name string, settings []string) string {
	letters := strings.ToLower(strings.NewReplacer(".", "", "_", "", "-", "").Replace(name))
	isTypo := nearest.Of(name, settings) != ""
	for _, known := range settingsByWord {
		if !isTypo && strings.Contains(letters, known.word) && slices.Contains(settings, known.setting) {
			return fmt.Sprintf(" (did you mean %q?)", known.setting)
		}
	}
	return nearest.Hint(name, settings)
}

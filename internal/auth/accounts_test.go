package auth

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

const listedAccounts = `{"globalWhiteAddrs":["10.0.0.*"],"plainAccessConfigs":[
{"accessKey":"root-user","secretKey":"secret-1","admin":true},
{"accessKey":"shop-user","secretKey":"secret-2","whiteRemoteAddress":"10.1.1.1","topicPerms":["T=PUB"]}]}`

func TestAccountsBecomeUsers(t *testing.T) {
	all := check.Must(ParseAccounts([]byte(listedAccounts)))
	check.Equal(t, "users", fmt.Sprint(all.Users, all.Admins, all.Whitelisted),
		"[{secret-1 enable Super root-user} {secret-2 enable Normal shop-user}] [root-user] [10.0.0.* 10.1.1.1]")
	policy := new(Policy).With(check.Must(ParseRules(all.Rules[0].Policies)))
	for topic, want := range map[string]bool{"T": true, "U": false} {
		check.Equal(t, topic, policy.Decide(Topic(topic), Pub, netip.Addr{}).Allows(), want)
	}
}

func FuzzAccounts(f *testing.F) {
	f.Add([]byte(listedAccounts))
	f.Fuzz(func(t *testing.T, data []byte) {
		all, err := ParseAccounts(data)
		for i := 0; err == nil && i < len(all.Users); i++ {
			check.Equal(t, "a user without a password", all.Users[i].Password == "", false)
		}
	})
}

package auth

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/castor-mq/castor/remoting/body"
)

// Accounts are the accounts of a RocketMQ 4 broker, in the form of users and their rules.
type Accounts struct {
	Users  []body.UserInfo
	Rules  []body.AclInfo
	Admins []string
	// Whitelisted has the addresses that need no signature there. Users have no such exception.
	Whitelisted []string
}

// ParseAccounts reads the answer to GET_BROKER_CLUSTER_ACL_CONFIG (GetBrokerClusterAclConfigResponseBody).
func ParseAccounts(data []byte) (*Accounts, error) {
	var answer struct {
		GlobalWhiteAddrs   []string
		PlainAccessConfigs []plainAccount
	}
	if json.Unmarshal(data, &answer) != nil { // Its error could quote a password.
		return nil, errors.New("the list of accounts is malformed")
	}
	all := &Accounts{Whitelisted: answer.GlobalWhiteAddrs}
	for _, a := range answer.PlainAccessConfigs {
		u, err := a.user("")
		if err != nil {
			return nil, fmt.Errorf("account %.80q: %w", a.AccessKey, err)
		}
		info := body.UserInfo{Username: u.Name, Password: a.SecretKey, UserType: "Normal", UserStatus: "enable"}
		if u.Super {
			info.UserType = "Super"
		} else {
			all.Rules = append(all.Rules, body.AclInfo{Subject: SubjectPrefix + u.Name, Policies: u.Policy.Info()})
		}
		all.Users = append(all.Users, info)
		if a.Admin {
			all.Admins = append(all.Admins, u.Name)
		}
		if a.Addresses != "" {
			all.Whitelisted = append(all.Whitelisted, a.Addresses)
		}
	}
	return all, nil
}

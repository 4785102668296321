package auth

import (
	"crypto/subtle"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/remoting/body"
)

// SubjectPrefix turns a user's name into the subject of an ACL.
const SubjectPrefix = "User:"

const maxPasswordLen = 1024

// User is an account with its rules. It must not be modified once it is shared.
type User struct {
	Name     string
	Secret   *Secret
	Super    bool
	Disabled bool
	Policy   *Policy
	// Old is a former password that is still valid, or nil.
	Old *Secret

	file      string      // The RocketMQ 4 file that defines the account, if any.
	admin     bool        // The account has admin: true. It is not Super if it lists permissions.
	addresses addressList // Requests from these addresses need no signature.
}

// Updated returns a copy of u with the fields that info sets. A masked password changes nothing,
// so that a user that was displayed can be sent back.
func (u User) Updated(info body.UserInfo) (*User, error) {
	userType := indexFold([]string{"", "Super", "Normal"}, info.UserType)
	status := indexFold([]string{"", "disable", "enable"}, info.UserStatus)
	switch {
	case !validName(u.Name):
		return nil, fmt.Errorf("a username has 1 to %d bytes, and no control characters or outer spaces", maxNameLen)
	case len(info.Password) > maxPasswordLen || !utf8.ValidString(info.Password):
		return nil, fmt.Errorf("a password has at most %d bytes of UTF-8", maxPasswordLen)
	case userType < 0:
		return nil, fmt.Errorf("the user type %.40q is neither Super nor Normal", info.UserType)
	case status < 0:
		return nil, fmt.Errorf("the user status %.40q is neither enable nor disable", info.UserStatus)
	}
	if strings.TrimSpace(info.Password) != "" && info.Password != conf.Mask {
		u.Secret = NewSecret(info.Password)
	}
	if userType > 0 {
		u.Super = userType == 1
	}
	if status > 0 {
		u.Disabled = status == 1
	}
	return &u, nil
}

// Info describes the user without a password. Other programs would take a mask for the password
// itself, and Apache's dashboard would accept it at its login.
func (u *User) Info() body.UserInfo {
	info := body.UserInfo{Username: u.Name, UserType: "Normal", UserStatus: "enable"}
	if u.Super {
		info.UserType = "Super"
	}
	if u.Disabled {
		info.UserStatus = "disable"
	}
	return info
}

// Credentials returns the keys with which the user signs.
func (u *User) Credentials() Credentials { return Credentials{u.Name, u.Secret.Reveal()} }

// HasPassword reports whether a password is the user's present or old one. It accepts a nil receiver.
func (u *User) HasPassword(password string) bool {
	is := func(s *Secret) bool { return subtle.ConstantTimeCompare([]byte(s.Reveal()), []byte(password)) == 1 }
	return u != nil && password != "" && slices.ContainsFunc([]*Secret{u.Secret, u.Old}, is)
}

// File returns the path of the RocketMQ 4 file that defines the user, or "".
func (u *User) File() string { return u.file }

// Migrated returns the user without its file and its white list.
func (u User) Migrated() *User {
	u.file = ""
	u.admin = false
	u.addresses = nil
	return &u
}

// ParseSubject returns the name in User:name.
func ParseSubject(subject string) (string, error) {
	kindName, name, _ := strings.Cut(subject, ":")
	if !strings.EqualFold(kindName, "User") || name == "" {
		return "", fmt.Errorf("the subject %.300q is not User:name", subject)
	}
	return name, nil
}

package applycmd

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/conf"
)

var (
	variableName  = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	notInVariable = regexp.MustCompile(`\W`)
)

// readPasswords reads the variables and files that the users name.
func (f *file) readPasswords(env cli.Env) {
	f.passwords = map[string]string{}
	for _, name := range sortedKeys(f.Users) {
		password, field, err := f.Users[name].password(env, filepath.Dir(f.path))
		if password == conf.Mask {
			err = errors.New("the password is the mask that tools show in place of one; give the real password")
		}
		if err != nil {
			f.refuse(top.in(usersSection).in(name).in(field), "user %q: %v", clip(name), err)
		}
		f.passwords[name] = password
	}
}

// password returns the password or "", and the field that names it. A relative path starts in dir.
func (u user) password(env cli.Env, dir string) (password, field string, err error) {
	switch {
	case u.PasswordFile != "" && u.PasswordEnv != "":
		err = errors.New("give passwordEnv or passwordFile, not both")
	case u.PasswordFile != "":
		path := u.PasswordFile
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		var source *os.File
		if source, err = os.Open(path); err == nil {
			password, err = cli.ReadPassword(source, path, env.Remarkf)
			_ = source.Close()
		}
		return password, "passwordFile", err
	case u.PasswordEnv == "":
	case !variableName.MatchString(u.PasswordEnv):
		err = errors.New("passwordEnv takes the name of a variable, with only ASCII letters, digits and _")
	case env.Getenv(u.PasswordEnv) != "":
		password, err = cli.ReadPassword(strings.NewReader(env.Getenv(u.PasswordEnv)), "$"+u.PasswordEnv, env.Remarkf)
	}
	return password, "passwordEnv", err
}

// nameVariables gives each user a variable of its own. A hash stands for what that name cannot show.
func nameVariables(users map[string]user) {
	plain := func(name string) string {
		return "CASTOR_PASSWORD_" + strings.ToUpper(notInVariable.ReplaceAllString(name, "_"))
	}
	uses := map[string]int{}
	for name := range users {
		uses[plain(name)]++
	}
	for name, u := range users {
		u.PasswordEnv = plain(name)
		if uses[u.PasswordEnv] > 1 || strings.ContainsFunc(name, func(r rune) bool { return r > unicode.MaxASCII }) {
			sum := sha256.Sum256([]byte(name))
			u.PasswordEnv = fmt.Sprintf("%s_%X", strings.TrimRight(u.PasswordEnv, "_"), sum[:4])
		}
		users[name] = u
	}
}

package auth

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

// plainDocument is a plain_acl.yml.
type plainDocument struct {
	Addresses   []string       `yaml:"globalWhiteRemoteAddresses"`
	Accounts    []plainAccount `yaml:"accounts"`
	DataVersion yaml.Node      `yaml:"dataVersion"`
}

type plainAccount struct {
	Credentials      `yaml:",inline"`
	Addresses        string   `yaml:"whiteRemoteAddress" json:"whiteRemoteAddress"`
	Admin            bool     `yaml:"admin"`
	DefaultTopicPerm string   `yaml:"defaultTopicPerm"`
	DefaultGroupPerm string   `yaml:"defaultGroupPerm"`
	TopicPerms       []string `yaml:"topicPerms"`
	GroupPerms       []string `yaml:"groupPerms"`
}

// administration holds the actions that admin: true adds to the permissions of an account.
const administration = All &^ (Pub | Sub)

// plainRules is the content of all RocketMQ 4 files.
type plainRules struct {
	users     map[string]*User
	addresses addressList
	server    *User // See Files.Server.
	warnings  []string
}

var (
	errEmptyFile = errors.New("the ACL file is empty")
	// quotedInput matches the parts of the YAML library's errors that can repeat a secret.
	quotedInput = regexp.MustCompile("(?s)`.*`|anchor '.*'|secretKey\\S+|invalid map key.*")
	// beforeValue matches a line's indentation, its key, and the separator that follows.
	beforeValue = regexp.MustCompile(`^[\s\pZ-]*(\w+[\s\pZ]*[:：][\s\pZ]?)?`)
	goTypes     = strings.NewReplacer(
		"type auth.plainAccount", "the keys of an account", "type auth.plainDocument", "the keys of the file")
)

func decodeYAML(text []byte, v any, knownKeysOnly bool) error {
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(knownKeysOnly)
	switch err := d.Decode(v); {
	case errors.Is(err, io.EOF):
		return errEmptyFile
	case err != nil:
		cause := goTypes.Replace(quotedInput.ReplaceAllString(err.Error(), "(hidden)"))
		return fmt.Errorf("%.500s%s", cause, oddCharacter(text))
	}
	var rest any
	restErr := d.Decode(&rest)
	restIsMalformed := restErr != nil && !errors.Is(restErr, io.EOF)
	if rest != nil || restIsMalformed {
		return errors.New("the ACL or credentials file has more than one YAML document")
	}
	return nil
}

// oddCharacter names the first character up to the value of a line that only looks like a blank or
// a colon. It does not look at values, which may be secrets.
func oddCharacter(text []byte) string {
	for i, line := range strings.Split(string(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		if cause := textfile.OddInYAML(beforeValue.FindString(line), i+1); cause != "" {
			return cause
		}
	}
	return ""
}

// normalize accepts what RocketMQ 4 does, with a warning: the last of several equal keys counts, and
// admin may be in quotes. It returns a text that needs no change as it is.
func (p *plainRules) normalize(path string, text []byte) []byte {
	var root yaml.Node
	if decodeYAML(text, &root, false) != nil {
		return text
	}
	before := len(p.warnings)
	p.normalizeNode(path, &root)
	if len(p.warnings) > before {
		if changed, err := yaml.Marshal(&root); err == nil {
			return changed
		}
	}
	return text
}

func (p *plainRules) normalizeNode(path string, n *yaml.Node) {
	if n.Kind == yaml.MappingNode {
		var kept []*yaml.Node
		places := map[string]int{}
		for pair := range slices.Chunk(n.Content, 2) {
			key := pair[0]
			value := pair[1]
			spellsBoolean := value.Value == "true" || value.Value == "false"
			if key.Value == "admin" && value.Tag == "!!str" && spellsBoolean {
				value.Tag = "!!bool"
				value.Style = 0
				p.warnings = append(p.warnings, fmt.Sprintf("%s:%d: the value of admin is in quotes", path, key.Line))
			}
			at, repeated := places[key.Value]
			// Two access keys are two accounts without a dash between them. Both are kept, so that
			// the decoder refuses the file.
			secondAccount := repeated && key.Value == "accessKey" && value.Value != kept[at+1].Value
			if !repeated || secondAccount {
				places[key.Value] = len(kept)
				kept = append(kept, key, value)
				continue
			}
			p.warnings = append(p.warnings,
				fmt.Sprintf("%s:%d: the repeated key replaces the one in line %d", path, key.Line, kept[at].Line))
			kept[at+1] = value
		}
		n.Content = kept
	}
	for _, child := range n.Content {
		p.normalizeNode(path, child)
	}
}

// add reads one file. The first account with an access key counts.
func (p *plainRules) add(path string, text []byte) error {
	var doc plainDocument
	text = p.normalize(path, text)
	if err := decodeYAML(text, &doc, true); err != nil {
		return err
	}
	for _, pattern := range doc.Addresses {
		list, err := parseAddresses(pattern)
		if err != nil {
			return fmt.Errorf("globalWhiteRemoteAddresses: %w", err)
		}
		p.addresses = append(p.addresses, list...)
	}
	for i, account := range doc.Accounts {
		u, err := account.user(path)
		if err != nil {
			return fmt.Errorf("the ACL file is refused for its account %d: %w", i+1, err)
		}
		if p.users[u.Name] == nil {
			p.users[u.Name] = u
			if p.server == nil || outranks(u, p.server) {
				p.server = u
			}
		}
	}
	return nil
}

// outranks reports whether u is a super user or an admin, and other is not.
func outranks(u, other *User) bool {
	gainsSuper := u.Super && !other.Super
	gainsAdmin := u.admin && !other.admin
	return gainsSuper || gainsAdmin
}

func (a *plainAccount) user(path string) (*User, error) {
	admin := a.Admin
	super := admin && len(a.TopicPerms)+len(a.GroupPerms) == 0
	u, err := User{Name: a.AccessKey, Super: super, admin: admin, file: path}.
		Updated(body.UserInfo{Password: a.SecretKey})
	if err != nil {
		return nil, err
	}
	if u.Secret == nil {
		return nil, errors.New("secretKey is missing; every ACL account needs one as its password")
	}
	u.addresses, err = parseAddresses(a.Addresses)
	if err != nil {
		return nil, fmt.Errorf("whiteRemoteAddress: %w", err)
	}
	granted := map[Scope]Action{}
	if err := errors.Join(
		addPermissions(granted, Topic, a.DefaultTopicPerm, a.TopicPerms),
		addPermissions(granted, Group, a.DefaultGroupPerm, a.GroupPerms),
	); err != nil {
		return nil, err
	}
	trace := Scope{resource: Topic(rocketmq.TraceTopic)}
	if _, listed := granted[trace]; !listed {
		granted[trace] = granted[Scope{true, true, Topic("")}]
	}
	granted[trace] |= Pub
	if admin && !super {
		for scope := range granted {
			granted[scope] |= administration
		}
		granted[Scope{true, true, Cluster("")}] = All
	}
	u.Policy = exclusivePolicy(granted)
	return u, nil
}

func addPermissions(
	granted map[Scope]Action, resource func(string) Resource, fallback string, entries []string,
) (err error) {
	granted[Scope{true, true, resource("")}], err = parsePermission(cmp.Or(fallback, "DENY"))
	if err != nil {
		return err
	}
	for _, entry := range entries {
		name, permission, _ := strings.Cut(entry, "=")
		res := resource(strings.TrimSpace(name))
		actions, err := parsePermission(permission)
		switch {
		case err != nil:
			return fmt.Errorf("%.300q: %w", entry, err)
		case !validName(res.Name):
			return fmt.Errorf("%.300q is not name=PERMISSION", entry)
		case !strings.Contains(name, "*"): // RocketMQ 4 has no wildcards: the entry matches nothing.
			granted[Scope{resource: res}] = actions
		}
	}
	return nil
}

func parsePermission(text string) (Action, error) {
	switch strings.Join(strings.Fields(text), "") {
	case "DENY":
		return 0, nil
	case "PUB":
		return Pub, nil
	case "SUB":
		return Sub | Get, nil
	case "PUB|SUB", "SUB|PUB":
		return Pub | Sub | Get, nil
	}
	return 0, fmt.Errorf("the permission %.40q is none of DENY, PUB, SUB, PUB|SUB", text)
}

// exclusivePolicy also denies the actions that an entry omits but the default grants, because an
// entry of RocketMQ 4 replaces the default permission.
func exclusivePolicy(granted map[Scope]Action) *Policy {
	p := new(Policy)
	byPattern := func(a, b Scope) int { return strings.Compare(a.pattern(), b.pattern()) }
	for _, scope := range slices.SortedFunc(maps.Keys(granted), byPattern) {
		allowed := granted[scope]
		denied := All
		if allowed != 0 {
			p.rules = append(p.rules, &Rule{scope: scope, actions: allowed, allow: true})
			denied = granted[Scope{true, true, Resource{kind: scope.resource.kind}}] &^ allowed
		}
		if allowed&administration == administration {
			denied = All &^ allowed // Get would otherwise open the messages to a query.
		}
		if denied != 0 {
			p.rules = append(p.rules, &Rule{scope: scope, actions: denied})
		}
	}
	return p
}

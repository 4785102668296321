package adminext

import "github.com/castor-mq/castor/remoting/body"

// ReservedUsersField is an ext field of AUTH_LIST_USER. A broker that knows it repeats it in the
// response, whose body is then ReservedUsers.
const ReservedUsersField = "castorReservedUsers"

// ReservedUsers names the users that a tool must leave to the broker's configuration.
type ReservedUsers struct {
	Servers string   `json:"servers,omitempty"` // The user as which the servers sign.
	Files   []string `json:"files,omitempty"`   // The users that ACL files define.
}

// OldPasswordField is an ext field of AUTH_UPDATE_USER, with one of the two values that follow. Without it, a new
// password ends both earlier ones.
const (
	OldPasswordField = "castorOldPassword"
	// KeepOldPassword leaves the present password valid beside the new one.
	KeepOldPassword = "keep"
	// EndOldPassword ends the password that was kept.
	EndOldPassword = "end"
)

// OldUsesField is an ext field of a proxy's AUTH_LIST_USER. Each of its lines names a user whose old password the
// proxy has just seen. It may be empty. The rows of the response are then of the type ListedUser.
const OldUsesField = "castorOldUses"

// ListedUser is a user with both its passwords.
type ListedUser struct {
	body.UserInfo
	OldPassword string `json:"oldPassword,omitempty"`
}

// OldPassword is the response to DESCRIBE_OLD_PASSWORD. It has what one replica knows.
type OldPassword struct {
	Possible bool `json:"possible"` // The format level allows old passwords.
	Valid    bool `json:"valid"`    // The user has one.
	// Used means that a request was signed with it IdleMs ago.
	Used   bool  `json:"used"`
	IdleMs int64 `json:"idleMs"`
	// UptimeMs is the time for which the replica has seen requests.
	UptimeMs int64 `json:"uptimeMs"`
}

package adminext

// ReservedUsersField is an ext field of AUTH_LIST_USER. A broker that knows it repeats it in the
// response, whose body is then ReservedUsers.
const ReservedUsersField = "castorReservedUsers"

// ReservedUsers names the users that a tool must leave to the broker's configuration.
type ReservedUsers struct {
	Servers string   `json:"servers,omitempty"` // The user as which the servers sign.
	Files   []string `json:"files,omitempty"`   // The users that ACL files define.
}

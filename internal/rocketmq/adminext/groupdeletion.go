package adminext

// GroupDeletion is the body of DELETE_SUBSCRIPTION_GROUP_LIST.
type GroupDeletion struct {
	Names       []string `json:"groupNameList"`
	CleanOffset bool     `json:"cleanOffset"`
}

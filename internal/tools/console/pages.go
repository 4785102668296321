package console

// pageRoutes maps the URL patterns of the pages about consumers, topics and servers to handlers.
func pageRoutes() map[string]func(*request) error {
	return map[string]func(*request) error{
		"GET /groups": showGroups, "GET /group": showGroup, "GET /client": showClient,
		"GET /group/edit": editGroup, "POST /group/edit": saveGroup, "POST /group/delete": deleteGroup,
		"GET /reset": previewReset, "POST /reset": resetOffsets,

		"GET /topics": showTopics, "GET /topic": showTopic, "POST /topic/send": sendMessage,
		"GET /topic/edit": editTopic, "POST /topic/edit": saveTopic, "POST /topic/delete": deleteTopic,

		"GET /lite": showLiteTopics, "GET /producers": showProducers,
		"GET /brokers": showBrokerGroups, "GET /disks": showDisks, "GET /config": showConfiguration,

		"GET /quotas": showQuotas, "POST /quotas": saveQuota,
	}
}

// pageMenu lists the menu entries of pageRoutes, in their order within each section.
func pageMenu() []menuEntry {
	return []menuEntry{
		{serversSection, "Broker groups", []string{"/brokers"}},
		{serversSection, "Disks", []string{"/disks"}},
		{serversSection, "Configuration", []string{"/config"}},
		{applicationsSection, "Topics", []string{"/topics", "/topic"}},
		{applicationsSection, "Lite topics", []string{"/lite"}},
		{applicationsSection, "Producers", []string{"/producers"}},
		{applicationsSection, "Consumers", []string{"/groups", "/group", "/client"}},
		{applicationsSection, "Reset offsets", []string{"/reset"}},
		{accessSection, "Quotas", []string{"/quotas"}},
	}
}

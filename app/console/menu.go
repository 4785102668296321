package console

import (
	"slices"
	"strings"
)

// The sections of the menu.
const (
	serversSection      label = "Servers"
	applicationsSection label = "Applications"
	messagesSection     label = "Message flow"
	accessSection       label = "Access"
)

// menuEntry is a link of the menu. It leads to its first path, and is marked on every page at or
// below one of its paths.
type menuEntry struct {
	section, label label
	paths          []string
}

type menuSection struct {
	Label label
	Items []menuItem
}

func menuEntries() []menuEntry {
	return []menuEntry{
		{serversSection, "Cluster", []string{"/", "/switch"}},
		{messagesSection, "Find a message", []string{"/find"}},
		{messagesSection, "Messages", []string{"/messages", "/message"}},
		{messagesSection, "Timer messages", []string{"/timers"}},
		{messagesSection, "Transactions", []string{"/transactions"}},
		{messagesSection, "Dead letters", []string{"/dead", "/job"}},
		{accessSection, "Users and ACLs", []string{"/users", "/user", "/rule"}},
		{serversSection, "Broker groups", []string{"/brokers"}},
		{serversSection, "Disks", []string{"/disks"}},
		{serversSection, "Settings", []string{"/config"}},
		{applicationsSection, "Topics", []string{"/topics", "/topic"}},
		{applicationsSection, "Lite topics", []string{"/lite"}},
		{applicationsSection, "Producers", []string{"/producers"}},
		{applicationsSection, "Consumers", []string{"/groups", "/group", "/client"}},
		{applicationsSection, "Reset offsets", []string{"/reset"}},
		{accessSection, "Quotas", []string{"/quotas"}},
		{accessSection, "History", []string{"/history"}},
	}
}

// menuAt returns the menu as the page at a path shows it.
func menuAt(path string) []menuSection {
	menu := []menuSection{
		{Label: serversSection}, {Label: applicationsSection}, {Label: messagesSection}, {Label: accessSection},
	}
	for _, e := range menuEntries() {
		s := &menu[slices.IndexFunc(menu, func(s menuSection) bool { return s.Label == e.section })]
		current := slices.ContainsFunc(e.paths, func(p string) bool { return strings.HasPrefix(path+"/", p+"/") })
		s.Items = append(s.Items, menuItem{e.label, e.paths[0], current})
	}
	return menu
}

package state

// ProcessPut stores the report of a proxy or a mirror under a name. An empty text removes it. The change needs format
// level 8.
func ProcessPut(name, text string) Change {
	return Change{Kind: KindProcessPut, Group: name, Data: text}
}

// Processes returns a ProcessPut for each report.
func (t *Tables) Processes() []Change {
	return list(&t.processes, "", "", func(e entry[string]) Change { return ProcessPut(e.key.first, e.value) })
}

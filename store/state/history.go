package state

// HistoryPut stores an entry of the history of administrative changes under an id and its caller.
// An empty text removes the entry. The change needs format level 4.
func HistoryPut(id, caller, text string) Change {
	return Change{Kind: KindHistoryPut, Topic: id, Group: caller, Data: text}
}

// History returns a HistoryPut for each entry, in the order of the ids.
func (t *Tables) History() []Change {
	return list(&t.history, "", "", func(e entry[string]) Change {
		return HistoryPut(e.key.first, e.key.second, e.value)
	})
}

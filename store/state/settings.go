package state

import "sync/atomic"

// SettingPut sets a configuration key for all replicas of the broker group. It needs format level 4.
func SettingPut(name, value string) Change {
	return Change{Kind: KindSettingPut, Group: name, Data: value}
}

// Settings returns the values of SettingPut by key.
func (t *Tables) Settings() map[string]string {
	values := map[string]string{}
	for _, e := range entriesOf(&t.settings.values, "", "") {
		values[e.key.first] = e.value
	}
	return values
}

// SettingsVersion returns a number that changes after Settings has changed. It takes no lock.
func (t *Tables) SettingsVersion() int64 { return t.settings.version.Load() }

// settingTable counts its changes.
type settingTable struct {
	values  table[string]
	version atomic.Int64
}

func (t *settingTable) set(k key, value string) {
	setRow(&t.values, k, value)
	t.version.Add(1)
}

func (t *settingTable) take(o rows) {
	t.values.rows.take(&o.(*settingTable).values.rows)
	t.version.Add(1)
}

func (t *settingTable) remove(k key) bool { return t.values.rows.remove(k) }

func (t *settingTable) keys(first, second string) []key { return t.values.rows.keys(first, second) }

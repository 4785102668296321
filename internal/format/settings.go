package format

// SettingsFile is in the root of a store. A broker notes its settings in it for the next start.
const SettingsFile = "castor.settings"

// RestoredSettings is the content of SettingsFile from the restore of a backup until the first start.
const RestoredSettings = "restored\n"

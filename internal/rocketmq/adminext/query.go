package adminext

// CutShortField is in the header of a response to QUERY_MESSAGE if the broker has stopped at one of its limits,
// and so may have older matches than it returns.
const CutShortField = "castorCutShort"

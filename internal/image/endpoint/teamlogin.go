package endpoint

// TeamLoginKey is a key beside "auths" in a task's config.json. Its value is the canonical name of the only registry that the file is for.
// For other registries, such as a mirror, the agent uses its own credentials, as it does for a task that has none.
const TeamLoginKey = "mezzoLoginFor"

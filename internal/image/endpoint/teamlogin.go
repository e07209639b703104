package endpoint

// TeamLoginKey is a top-level key in a task's config.json. Its value is the canonical name of the only registry that the
// file applies to. For other registries, such as a mirror, the agent uses its own credentials, as if the task had none.
const TeamLoginKey = "mezzoLoginFor"

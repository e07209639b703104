package endpoint

// TeamLoginKey is a top-level key in a task's config.json. It limits the file to one registry, whose canonical name is
// the value. For other registries, such as a mirror, the agent uses its own credentials, as if the task had none.
const TeamLoginKey = "mezzoLoginFor"

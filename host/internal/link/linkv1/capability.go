package linkv1

// ImageUsers is an agent capability, sent in Hello: the agent honors RunTask.Trusts. Other agents run each task as its host user.
const ImageUsers = "image-users"

// ClusterImages is a capability of every agent since 0.3.0. A master refuses an agent without it.
const ClusterImages = "cluster-images"

// AgentCapabilities returns the capabilities that every agent sends in Hello, because the masters of 0.3.0 look for them.
func AgentCapabilities() []string {
	return []string{"executors", "ordered-groups", "omitted-descriptions", ClusterImages}
}

// NewAddresses is a capability of every master, sent in Welcome because the agents of 0.3.0 look for it.
const NewAddresses = "new-addresses"

// Documents is a master capability, sent in Welcome: the master accepts ReadDocuments, WriteDocuments and Revisions.
const Documents = "documents"

// Settings is a master capability, sent in Welcome: the master accepts Revisions.Settings. Others disconnect an agent with a long report.
const Settings = "settings"

// Tokens is a capability of every master, sent in Welcome because the agents of 0.3.0 look for it.
const Tokens = "tokens"

// ByMaster is the value of KillTask.KilledBy when the master kills a task without being asked.
const ByMaster = "the master"

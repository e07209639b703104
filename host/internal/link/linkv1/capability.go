package linkv1

// Executors is the capability in Hello of agents that can run custom executors and task groups.
const Executors = "executors"

// OrderedGroups is the capability in Hello of agents that follow jobproto.AfterLabel.
const OrderedGroups = "ordered-groups"

// ImageUsers is the capability in Hello of agents that follow RunTask.Trusts. Other agents run each task as its user on the machine.
const ImageUsers = "image-users"

// ClusterImages is the capability in Hello of agents that can pull images from the job schedulers.
const ClusterImages = "cluster-images"

// OmittedDescriptions is the capability in Hello of agents that accept a launch without FrameworkInfo. They reuse the description from
// the previous launch on the same connection.
const OmittedDescriptions = "omitted-descriptions"

// Credits is the capability in Welcome of masters that answer CreditRequest. Only older agents ask. The answer comes at once, and tells
// them that the master has read their earlier messages. Without it, they would drop executors' messages instead of slowing them down.
const Credits = "credits"

// NewAddresses is the capability in Welcome of masters that let an agent return with another address. Others make it end its tasks.
const NewAddresses = "new-addresses"

// Documents is the capability in Welcome of masters that accept ReadDocuments, WriteDocuments and Revisions.
const Documents = "documents"

// Tokens is the capability in Welcome of masters that answer TokenRequest.
const Tokens = "tokens"

// ByMaster is the value of KillTask.KilledBy when the master kills a task without being asked.
const ByMaster = "the master"

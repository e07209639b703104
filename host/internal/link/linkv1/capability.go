package linkv1

// Executors is an agent capability, sent in Hello: the agent can run custom executors and task groups.
const Executors = "executors"

// OrderedGroups is an agent capability, sent in Hello: the agent honors jobproto.AfterLabel.
const OrderedGroups = "ordered-groups"

// ImageUsers is an agent capability, sent in Hello: the agent honors RunTask.Trusts. Other agents run each task as its host user.
const ImageUsers = "image-users"

// ClusterImages is an agent capability, sent in Hello: the agent can pull images from the job schedulers.
const ClusterImages = "cluster-images"

// OmittedDescriptions is an agent capability, sent in Hello: the agent accepts a launch without FrameworkInfo, and
// reuses the FrameworkInfo of the previous launch on the same connection.
const OmittedDescriptions = "omitted-descriptions"

// Credits is a master capability, sent in Welcome: the master answers CreditRequest at once. Only older agents send
// that request. They use it to learn that the master has read their earlier messages. If the master lacked this
// capability, those agents would drop executors' messages instead of slowing the executors down.
const Credits = "credits"

// NewAddresses is a master capability, sent in Welcome: an agent may reconnect with a new address. A master without
// this capability makes such an agent end its tasks.
const NewAddresses = "new-addresses"

// Documents is a master capability, sent in Welcome: the master accepts ReadDocuments, WriteDocuments and Revisions.
const Documents = "documents"

// Tokens is a master capability, sent in Welcome: the master answers TokenRequest.
const Tokens = "tokens"

// ByMaster is the value of KillTask.KilledBy when the master kills a task without being asked.
const ByMaster = "the master"

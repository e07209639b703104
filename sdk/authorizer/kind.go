package authorizer

import "slices"

// Kind is the type of an object. Kinds documents the fields of each.
type Kind string

// The kinds of objects.
const (
	RoleKind             Kind = "role"
	TaskKind             Kind = "task"
	FrameworkKind        Kind = "framework"
	ExecutorKind         Kind = "executor"
	ContainerKind        Kind = "container"
	ResourceKind         Kind = "resource"
	AgentKind            Kind = "agent"
	MachineKind          Kind = "machine"
	EndpointKind         Kind = "endpoint"
	ResourceProviderKind Kind = "resource_provider"
	ClusterKind          Kind = "cluster"
	LocalVolumeKind      Kind = "local_volume"
	PluginKind           Kind = "plugin"
	SettingKind          Kind = "setting"
	IdentityKind         Kind = "identity"
	JobKind              Kind = "job"
	SecretKind           Kind = "secret"
	SchedulerKind        Kind = "scheduler"
)

// FieldType is the type of a documented field.
type FieldType string

// The types that documented fields have.
const (
	FieldString  FieldType = "string"
	FieldNumber  FieldType = "number"
	FieldBool    FieldType = "bool"
	FieldStrings FieldType = "list of string"
	FieldMap     FieldType = "map of string"
	FieldNumbers FieldType = "map of number"
	FieldObject  FieldType = "object" // its fields are those of FieldInfo.Kind
)

// FieldInfo documents a field. If the value is empty or unknown, the field is left out.
type FieldInfo struct {
	Name string
	Type FieldType
	Kind Kind // for FieldObject
	Doc  string
}

// KindInfo documents a kind of object.
type KindInfo struct {
	Kind   Kind
	Doc    string
	Fields []FieldInfo
}

// Kinds returns all kinds of objects, in a fixed order.
func Kinds() []KindInfo { return slices.Clone(kinds) }

// KindByName returns the kind with the given name, and whether it exists.
func KindByName(k Kind) (KindInfo, bool) {
	i := slices.IndexFunc(kinds, func(x KindInfo) bool { return x.Kind == k })
	if i < 0 {
		return KindInfo{}, false
	}
	return kinds[i], true
}

func text(name, doc string) FieldInfo   { return FieldInfo{Name: name, Type: FieldString, Doc: doc} }
func texts(name, doc string) FieldInfo  { return FieldInfo{Name: name, Type: FieldStrings, Doc: doc} }
func labels(name, doc string) FieldInfo { return FieldInfo{Name: name, Type: FieldMap, Doc: doc} }
func numbers(name, doc string) FieldInfo {
	return FieldInfo{Name: name, Type: FieldNumbers, Doc: doc}
}
func object(name string, k Kind, doc string) FieldInfo {
	return FieldInfo{Name: name, Type: FieldObject, Kind: k, Doc: doc}
}

var membership = text("membership",
	"what the job scheduler's own settings make the subject: admin, member, balancer or monitor; not set if none of these")

var kinds = []KindInfo{
	{RoleKind, "a role", []FieldInfo{
		text("name", "the role's full name, such as eng/web"),
		text("principal", "the framework's principal; only for register_framework"),
		text("user", "the framework's user; only for register_framework"),
		text("framework_name", "the framework's name; only for register_framework"),
	}},
	{TaskKind, "a task", []FieldInfo{
		text("id", "the task's ID"),
		text("name", "the task's name"),
		text("user", "the OS user it runs as: that of its command, its executor or its framework, or else root; if an agent runs all tasks as one user, that user"),
		text("user_scope", "machine if user is a user of the machine; container if it exists only in a user namespace, without rights on the machine; only for run_task"),
		text("role", "the role its resources are allocated to"),
		text("state", "its state, such as TASK_RUNNING; not set for run_task"),
		text("agent_id", "the agent it runs on"),
		text("os", "its agent's operating system, such as linux or windows; only for run_task"),
		text("os_version", "the version of that, such as 10.0.20348; only for run_task"),
		text("executor_id", "the executor it runs in; not set for command tasks"),
		labels("labels", "its labels by key; if a key appears twice, the last one counts"),
		text("image", "the image that it runs in; not set if it sees the machine's files instead"),
		texts("images", "all images that it runs in, mounts or just mentions, named as in the task; not set if there are none"),
		texts("volumes", "the external volumes it uses, each as DRIVER/NAME"),
		texts("volume_options", "the options that it passes to volume drivers, each as KEY=VALUE; CSI volumes also have mount_flags, fs_type, and the names of their node_stage_secrets and node_publish_secrets"),
		texts("volume_roles", "the roles that its persistent volumes are reserved for; these can be above its own role"),
		texts("host_paths", "the paths of the agent's machine that it mounts"),
		texts("networks", "the networks it's connected to; host is the agent's own"),
		texts("network_labels", "the labels that it passes to the plugins of its networks, each as KEY=VALUE"),
		texts("low_ports", "the ports of the machine below 1024 that are among its resources"),
		texts("resources", "the names of the resources it uses, such as gpus"),
		texts("limits", "the names of the resources whose limit is above its request: cpus and mem"),
		numbers("amounts", "how much of each resource it requests, together with its executor: cpus, gpus, mem and disk in MB, the number of ports, and custom resources"),
		numbers("limit_amounts", "the same, but with its limits in place of the requests; unlimited is 1e15"),
		numbers("group_amounts", "what all tasks of its group request, together with their executor; only for run_task of a task group"),
		texts("capabilities", "the Linux capabilities it asks for, such as CAP_NET_RAW"),
		texts("rlimits", "the limits of its processes that it sets, such as RLIMIT_MEMLOCK; they can be above the agent's own"),
		text("seccomp_profile", "the name of the seccomp profile it asks for, or unconfined for none; not set for the agent's default"),
		texts("privileges", "privileged if its container gets all rights of root; agent_ipc and agent_pid if it shares these namespaces of the agent; own_cgroups for a nested container that a client launches outside of its parent's limits"),
		object("framework", FrameworkKind, "the framework it belongs to"),
	}},
	{FrameworkKind, "a framework", []FieldInfo{
		text("id", "the framework's ID; not set before it has one"),
		text("name", "its name"),
		text("user", "the OS user that its tasks run as by default; root if it doesn't name one"),
		text("principal", "the principal it registered with"),
		texts("roles", "the roles it is subscribed to"),
		labels("labels", "its labels by key"),
	}},
	{ExecutorKind, "an executor, or its sandbox", []FieldInfo{
		text("id", "the executor's ID; for command tasks, that's the task's ID"),
		text("name", "its name"),
		text("user", "the OS user it runs as"),
		text("agent_id", "the agent it runs on"),
		text("output", "for access_sandbox, stdout or stderr if the request reads that output of a task; not set for other files"),
		labels("labels", "its labels by key"),
		object("framework", FrameworkKind, "the framework it belongs to"),
	}},
	{ContainerKind, "a container", []FieldInfo{
		text("id", "the container's ID, without those of its parents"),
		text("parent_id", "the ID of the container it's nested in"),
		text("root_id", "the ID of the outermost container; its own if it isn't nested"),
		text("user", "the OS user that its command runs as: its own or its parent's, or else root"),
		text("user_scope", "machine or container, as for a task"),
		text("owner", "the principal that launched it, or its framework's if it has a task or an executor; for nested launches, the parent's owner"),
		text("executor_user", "the OS user of the executor it belongs to"),
		{Name: "forwarded_port", Type: FieldNumber, Doc: "the port that mezzo forward connects to; not set for other requests"},
		{Name: "template_update", Type: FieldBool, Doc: "true if the session is the job scheduler's update of a template's file; " +
			"otherwise not set"},
		object("executor", ExecutorKind, "the executor it belongs to; not set for standalone containers"),
		object("framework", FrameworkKind, "the framework it belongs to; not set for standalone containers"),
	}},
	{ResourceKind, "a resource that an operation uses", []FieldInfo{
		text("name", "the resource's name, such as cpus"),
		{Name: "amount", Type: FieldNumber, Doc: "how much of it, in the units of a task's amounts; for resize_volume, the new size"},
		text("role", "the role it is or will be reserved for; * if none"),
		text("parent_role", "the role of the reservation that this one refines; * if none"),
		text("principal", "the principal that reserved it"),
		labels("labels", "the reservation's labels by key"),
		text("volume_id", "the persistent volume's ID"),
		text("volume_principal", "the principal that created the volume"),
		text("resize", "grow or shrink; set only for resize_volume"),
		text("agent_id", "the agent it is on"),
		object("framework", FrameworkKind, "the framework that requests the operation; not set for operators"),
	}},
	{AgentKind, "an agent", []FieldInfo{
		text("id", "the agent's ID; not set when it registers for the first time"),
		text("hostname", "its hostname"),
		text("region", "the region of its fault domain"),
		text("zone", "the zone of its fault domain"),
		labels("attributes", "its attributes by name, as text; if a name appears twice, the first one counts"),
	}},
	{MachineKind, "a machine of a maintenance schedule", []FieldInfo{
		text("hostname", "its hostname"),
		text("ip", "its address"),
	}},
	{EndpointKind, "an HTTP endpoint", []FieldInfo{
		text("path", "the endpoint's path, such as /metrics/snapshot"),
		text("method", "GET if the request only reads, regardless of its actual method; otherwise POST"),
	}},
	{ResourceProviderKind, "a resource provider", []FieldInfo{
		text("id", "its ID"),
		text("type", "its type"),
		text("name", "its name"),
	}},
	{ClusterKind, "the master or agent itself; it has no fields", nil},
	{LocalVolumeKind, "a volume that a plugin keeps on an agent's machine", []FieldInfo{
		text("name", "DRIVER/NAME, as in the volumes of a task"),
		text("agent_id", "the agent it is on"),
	}},
	{PluginKind, "a version of a plugin that an agent is asked to run", []FieldInfo{
		text("kind", "the plugin's kind, such as isolator"),
		text("name", "its name in the agent's configuration"),
		text("version", "the version to run"),
		text("agent_id", "the agent it is on"),
	}},
	{SettingKind, "a change of one setting in the cluster's file; each write also has one object without fields", []FieldInfo{
		text("path", "the setting's name, such as agent.attributes.pool or plugin.logger.otlp.config.endpoint"),
		text("block", "the name of its machines block; not set for what is outside of those"),
		texts("hosts", "that block's patterns for host names; not set if the block is for all machines"),
		text("daemon", "master, agent or scheduler; not set if the path isn't a daemon's setting"),
		text("old", "its expression before the change; not set if it's added"),
		text("new", "its expression after the change; not set if it's removed"),
		{Name: "computed", Type: FieldBool, Doc: "true if the new expression is more than plain values, as with file(), env() or a local; " +
			"otherwise not set"},
		text("value", "the new value, if that's a plain string"),
		texts("machines", "the machines that get the change in this step of a rollout, as ADDRESS:PORT; not set if it's for all"),
	}},
	{IdentityKind, "a token that proves who a task is", []FieldInfo{
		text("audience", "the service that the token is for"),
		text("team", "the team that the token would name; only for the tasks of jobs"),
		text("job", "the job that the token would name; only for the tasks of jobs"),
		object("task", TaskKind, "the task that would get it"),
	}},
	{JobKind, "a job of the job scheduler", []FieldInfo{
		text("team", "the team it belongs to"),
		text("name", "its name, such as shop/db; not set if the request is about the team as a whole"),
		membership,
		text("operation", "what exactly the request does, such as restart or rollback for run_job, or purge or kill for stop_job"),
		text("type", "service, system or batch; group for a group of Marathon's API"),
		text("dispatch_of", "the job that it was dispatched from"),
		text("preview_by", "the principal who made the preview copy that it belongs to; not set for other jobs"),
		{Name: "one_off", Type: FieldBool, Doc: "true if it's a one-off command, as from mezzo run or job exec-once; otherwise not set"},
		text("one_off_of", "the job that it's a one-off command of; only set if its task is a copy of that job's, as from job exec-once"),
		texts("shares_with", "the other jobs that use any of its secrets or named volumes; "+
			"only for the operations run, restart and rollback"),
		text("upload", "image or folder, for the operation upload; a tag counts as an image, and a single file as a folder"),
		labels("image_senders", "who has sent each of its images that the job schedulers keep, by image; empty if that isn't known. "+
			"Not set for uploads"),
		{Name: "workspace_idle", Type: FieldNumber, Doc: "only for a workspace: after how many idle seconds it stops; 0 means never"},
		labels("labels", "its task's labels by key"),
		{Name: "count", Type: FieldNumber, Doc: "how many instances it has, or would have"},
		texts("users", "the users that its task and the containers of its pod name"),
		texts("commands", "the command lines of its task, its containers and its checks; arguments are joined with spaces"),
		texts("secrets", "the names of the team's secrets that it uses; those from a secret plugin, such as Vault's, begin with plugin:"),
		texts("audiences", "the audiences of the tokens that it asks for"),
		texts("dispatches", "the jobs that its tasks may dispatch, as a head"),
		texts("routes", "its routes, each as a host and a path, such as shop.example.com/api"),
		texts("route_hosts", "the hosts of its routes, in lower case"),
		texts("route_ports", "the front door's ports that its TCP routes take, such as 5432"),
		texts("exposed_to", "the teams that it exposes a port to; * stands for all"),
		{Name: "front_door", Type: FieldBool, Doc: "true if it's a front door; otherwise not set"},
		object("task", TaskKind, "what each instance asks for, as far as the job says it; it has no ID, agent or framework"),
	}},
	{SecretKind, "a secret that the job scheduler keeps; policies never see its value", []FieldInfo{
		text("team", "the team it belongs to"),
		text("name", "its name"),
		text("operation", "deploy if a deployer changes it, and must be allowed to run every job that uses it; otherwise empty"),
		membership,
	}},
	{SchedulerKind, "the job scheduler itself", []FieldInfo{
		text("part", "what the request is about, such as backup, members or metrics"),
		text("team", "the team, if the request is only about one"),
		membership,
	}},
}

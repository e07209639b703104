package authorizer

import "slices"

// Action is what a subject wants to do. The names are Mesos's, except for kill_task and those about local
// volumes, plugins, settings, jobs, identities and the network cluster, which Mesos doesn't have.
type Action string

// The actions.
const (
	RegisterFramework            Action = "register_framework"
	RunTask                      Action = "run_task"
	KillTask                     Action = "kill_task"
	TeardownFramework            Action = "teardown_framework"
	ReserveResources             Action = "reserve_resources"
	UnreserveResources           Action = "unreserve_resources"
	CreateVolume                 Action = "create_volume"
	DestroyVolume                Action = "destroy_volume"
	ResizeVolume                 Action = "resize_volume"
	CreateBlockDisk              Action = "create_block_disk"
	DestroyBlockDisk             Action = "destroy_block_disk"
	CreateMountDisk              Action = "create_mount_disk"
	DestroyMountDisk             Action = "destroy_mount_disk"
	DestroyRawDisk               Action = "destroy_raw_disk"
	GetEndpointWithPath          Action = "get_endpoint_with_path"
	ViewRole                     Action = "view_role"
	UpdateWeight                 Action = "update_weight"
	GetQuota                     Action = "get_quota"
	UpdateQuota                  Action = "update_quota"
	UpdateQuotaWithConfig        Action = "update_quota_with_config"
	ViewFramework                Action = "view_framework"
	ViewTask                     Action = "view_task"
	ViewExecutor                 Action = "view_executor"
	AccessSandbox                Action = "access_sandbox"
	AccessMesosLog               Action = "access_mesos_log"
	ViewFlags                    Action = "view_flags"
	SetLogLevel                  Action = "set_log_level"
	RegisterAgent                Action = "register_agent"
	LaunchNestedContainer        Action = "launch_nested_container"
	LaunchNestedContainerSession Action = "launch_nested_container_session"
	KillNestedContainer          Action = "kill_nested_container"
	WaitNestedContainer          Action = "wait_nested_container"
	RemoveNestedContainer        Action = "remove_nested_container"
	AttachContainerInput         Action = "attach_container_input"
	AttachContainerOutput        Action = "attach_container_output"
	ViewContainer                Action = "view_container"
	LaunchStandaloneContainer    Action = "launch_standalone_container"
	KillStandaloneContainer      Action = "kill_standalone_container"
	WaitStandaloneContainer      Action = "wait_standalone_container"
	RemoveStandaloneContainer    Action = "remove_standalone_container"
	ViewStandaloneContainer      Action = "view_standalone_container"
	ModifyResourceProviderConfig Action = "modify_resource_provider_config"
	MarkResourceProviderGone     Action = "mark_resource_provider_gone"
	ViewResourceProvider         Action = "view_resource_provider"
	PruneImages                  Action = "prune_images"
	UpdateMaintenanceSchedule    Action = "update_maintenance_schedule"
	GetMaintenanceSchedule       Action = "get_maintenance_schedule"
	StartMaintenance             Action = "start_maintenance"
	StopMaintenance              Action = "stop_maintenance"
	GetMaintenanceStatus         Action = "get_maintenance_status"
	DrainAgent                   Action = "drain_agent"
	DeactivateAgent              Action = "deactivate_agent"
	ReactivateAgent              Action = "reactivate_agent"
	MarkAgentGone                Action = "mark_agent_gone"
	ViewLocalVolume              Action = "view_local_volume"
	GrowLocalVolume              Action = "grow_local_volume"
	DeleteLocalVolume            Action = "delete_local_volume"
	ReadLocalVolume              Action = "read_local_volume"
	WriteLocalVolume             Action = "write_local_volume"
	ChangePluginVersion          Action = "change_plugin_version"
	ChangeCluster                Action = "change_cluster"
	UpgradeCluster               Action = "upgrade_cluster"
	RebootCluster                Action = "reboot_cluster"
	RotateCluster                Action = "rotate_cluster"
	IssueIdentity                Action = "issue_identity"
	ExposePort                   Action = "expose_port"
	RunFrontDoor                 Action = "run_front_door"
)

// The actions of the job scheduler. An authorizer is asked about them only if its Revision has Jobs.
const (
	ViewJob          Action = "view_job"
	ViewJobEndpoints Action = "view_job_endpoints"
	RunJob           Action = "run_job"
	ScaleJob         Action = "scale_job"
	StopJob          Action = "stop_job"
	ExportVolume     Action = "export_volume"
	PromoteJob       Action = "promote_job"
	DispatchJob      Action = "dispatch_job"
	ClaimRoute       Action = "claim_route"
	ClaimTCPRoute    Action = "claim_tcp_route"
	ClaimWildcard    Action = "claim_wildcard"
	ManageFrontDoor  Action = "manage_front_door"
	ViewSecret       Action = "view_secret"
	ChangeSecret     Action = "change_secret"
	ViewScheduler    Action = "view_scheduler"
	ManageScheduler  Action = "manage_scheduler"
)

// ActionInfo documents an action.
type ActionInfo struct {
	Action Action
	// Object is the kind of object that requests for this action have. See Kinds for its fields.
	Object Kind
	// Doc says in one line what the action allows.
	Doc string
}

// Actions returns all actions, in a fixed order.
func Actions() []ActionInfo { return slices.Clone(actions) }

// ActionByName returns the action with the given name, and whether it exists.
func ActionByName(name string) (ActionInfo, bool) {
	i := slices.IndexFunc(actions, func(a ActionInfo) bool { return string(a.Action) == name })
	if i < 0 {
		return ActionInfo{}, false
	}
	return actions[i], true
}

var actions = []ActionInfo{
	{RegisterFramework, RoleKind, "subscribe a framework to a role: SUBSCRIBE, UPDATE_FRAMEWORK; one object for each role"},
	{RunTask, TaskKind, "launch a task: ACCEPT with LAUNCH or LAUNCH_GROUP, at the master and again at the agent"},
	{KillTask, TaskKind, "kill a task of any framework: /kill; frameworks don't need it for their own tasks (KILL)"},
	{TeardownFramework, FrameworkKind, "remove a framework and its tasks: TEARDOWN, /teardown"},
	{ReserveResources, ResourceKind, "reserve resources: RESERVE, RESERVE_RESOURCES, /reserve; one object for each resource and each reservation that it gets"},
	{UnreserveResources, ResourceKind, "remove a reservation: UNRESERVE, UNRESERVE_RESOURCES, /unreserve, and RESERVE_RESOURCES for each reservation that its source loses"},
	{CreateVolume, ResourceKind, "create a persistent volume: CREATE, CREATE_VOLUMES, /create-volumes"},
	{DestroyVolume, ResourceKind, "destroy a persistent volume: DESTROY, DESTROY_VOLUMES, /destroy-volumes"},
	{ResizeVolume, ResourceKind, "change a persistent volume's size: GROW_VOLUME, SHRINK_VOLUME"},
	{CreateBlockDisk, ResourceKind, "create a BLOCK disk from RAW storage: CREATE_DISK"},
	{DestroyBlockDisk, ResourceKind, "destroy a BLOCK disk: DESTROY_DISK"},
	{CreateMountDisk, ResourceKind, "create a MOUNT disk from RAW storage: CREATE_DISK"},
	{DestroyMountDisk, ResourceKind, "destroy a MOUNT disk: DESTROY_DISK"},
	{DestroyRawDisk, ResourceKind, "destroy a RAW disk: DESTROY_DISK"},
	{GetEndpointWithPath, EndpointKind, "use an endpoint that doesn't have its own action: metrics, /plugins, /plugins/reload, those about masters, /debug/pprof (as POST), /files/debug, /logging/toggle, /monitor/statistics, the agent's /containers and /containerizer/debug, and the corresponding calls"},
	{ViewRole, RoleKind, "see a role: /roles, /weights, GET_ROLES, GET_WEIGHTS, resources reserved or allocated to it"},
	{UpdateWeight, RoleKind, "set a role's weight: UPDATE_WEIGHTS, /weights"},
	{GetQuota, RoleKind, "see a role's quota: GET_QUOTA, /quota"},
	{UpdateQuota, RoleKind, "set or remove a role's quota in the old form: SET_QUOTA, REMOVE_QUOTA, /quota"},
	{UpdateQuotaWithConfig, RoleKind, "set a role's quota: UPDATE_QUOTA"},
	{ViewFramework, FrameworkKind, "see a framework: /state, /frameworks, GET_FRAMEWORKS, events"},
	{ViewTask, TaskKind, "see a task: /state, /tasks, GET_TASKS, events; requires that the subject can see its framework"},
	{ViewExecutor, ExecutorKind, "see an executor: /state, GET_EXECUTORS, events"},
	{AccessSandbox, ExecutorKind, "read the files of a sandbox: /files, LIST_FILES, READ_FILE"},
	{AccessMesosLog, ClusterKind, "read the log of a master or an agent: /files on /master/log and /slave/log; see tasks without a framework: mezzo ps --orphans"},
	{ViewFlags, ClusterKind, "see the settings: /flags, GET_FLAGS, the flags in /state"},
	{SetLogLevel, ClusterKind, "change the log level: SET_LOGGING_LEVEL, /logging/toggle with a level"},
	{RegisterAgent, AgentKind, "never asked: an agent's certificate decides whether it may register"},
	{LaunchNestedContainer, ContainerKind, "launch a container inside another: LAUNCH_NESTED_CONTAINER, LAUNCH_CONTAINER"},
	{LaunchNestedContainerSession, ContainerKind, "launch a container inside another that lives as long as the connection: LAUNCH_NESTED_CONTAINER_SESSION; connect to one of its ports: /forward"},
	{KillNestedContainer, ContainerKind, "KILL_NESTED_CONTAINER, KILL_CONTAINER"},
	{WaitNestedContainer, ContainerKind, "WAIT_NESTED_CONTAINER, WAIT_CONTAINER"},
	{RemoveNestedContainer, ContainerKind, "REMOVE_NESTED_CONTAINER, REMOVE_CONTAINER"},
	{AttachContainerInput, ContainerKind, "ATTACH_CONTAINER_INPUT"},
	{AttachContainerOutput, ContainerKind, "ATTACH_CONTAINER_OUTPUT"},
	{ViewContainer, ContainerKind, "see a container: GET_CONTAINERS, /containers"},
	{LaunchStandaloneContainer, ContainerKind, "LAUNCH_CONTAINER without a parent"},
	{KillStandaloneContainer, ContainerKind, "KILL_CONTAINER of a standalone container"},
	{WaitStandaloneContainer, ContainerKind, "WAIT_CONTAINER of a standalone container"},
	{RemoveStandaloneContainer, ContainerKind, "REMOVE_CONTAINER of a standalone container"},
	{ViewStandaloneContainer, ContainerKind, "see a standalone container: GET_CONTAINERS"},
	{ModifyResourceProviderConfig, ResourceProviderKind, "ADD_, UPDATE_ and REMOVE_RESOURCE_PROVIDER_CONFIG, and a provider's SUBSCRIBE"},
	{MarkResourceProviderGone, ResourceProviderKind, "MARK_RESOURCE_PROVIDER_GONE"},
	{ViewResourceProvider, ResourceProviderKind, "see a resource provider: GET_RESOURCE_PROVIDERS"},
	{PruneImages, ClusterKind, "PRUNE_IMAGES"},
	{UpdateMaintenanceSchedule, MachineKind, "UPDATE_MAINTENANCE_SCHEDULE, /maintenance/schedule"},
	{GetMaintenanceSchedule, MachineKind, "see a machine in GET_MAINTENANCE_SCHEDULE, /maintenance/schedule"},
	{StartMaintenance, MachineKind, "START_MAINTENANCE, /machine/down"},
	{StopMaintenance, MachineKind, "STOP_MAINTENANCE, /machine/up"},
	{GetMaintenanceStatus, MachineKind, "see a machine in GET_MAINTENANCE_STATUS, /maintenance/status"},
	{DrainAgent, AgentKind, "DRAIN_AGENT (with mark_gone: mark_agent_gone too)"},
	{DeactivateAgent, AgentKind, "DEACTIVATE_AGENT"},
	{ReactivateAgent, AgentKind, "REACTIVATE_AGENT"},
	{MarkAgentGone, AgentKind, "MARK_AGENT_GONE"},
	{ViewLocalVolume, LocalVolumeKind, "see a local volume: the agent's /volumes"},
	{GrowLocalVolume, LocalVolumeKind, "make a local volume larger: /volumes/grow"},
	{DeleteLocalVolume, LocalVolumeKind, "delete a local volume and its data: /volumes/delete"},
	{ReadLocalVolume, LocalVolumeKind, "read a local volume's data: /volumes/export, /volumes/digest, and the original of /volumes/snapshot"},
	{WriteLocalVolume, LocalVolumeKind, "make or rename a local volume: /volumes/import, /volumes/repack, " +
		"the copy of /volumes/snapshot, and both names of /volumes/rename and /volumes/capture"},
	{ChangePluginVersion, PluginKind, "make an agent run another version of a plugin: /plugins/version. The caller must also be allowed to POST /plugins/reload. A rollout needs it for the old version, too"},
	{ChangeCluster, SettingKind, "change the cluster's file, which can run any program as root on every machine; one object for each " +
		"setting that changes. The caller must also be allowed to POST /documents/mezzo/cluster"},
	{UpgradeCluster, AgentKind, "run a step of `mezzo cluster upgrade` on the agent's machine. The caller also needs change_cluster"},
	{RebootCluster, AgentKind, "run a step of `mezzo cluster reboot` on the agent's machine. The caller also needs change_cluster"},
	{RotateCluster, AgentKind, "run a step of `mezzo cluster rotate` on the agent's machine. The caller also needs change_cluster"},
	{IssueIdentity, IdentityKind, "give a task a token for an audience; the subject is its framework's principal"},
	{ExposePort, TaskKind, "open a task's ports to other principals; asked after run_task, if the task has the network label mezzo.expose"},
	{RunFrontDoor, TaskKind, "launch a front door, which reaches the routed ports of all teams; asked after run_task, if the task has the network label mezzo.front_door"},
	{ViewJob, JobKind, "see a job, with its versions, instances and events"},
	{ViewJobEndpoints, JobKind, "get the addresses of a job's instances, as a load balancer does"},
	{RunJob, JobKind, "create, change, restart or roll back a job; the object is the job as it would be"},
	{ScaleJob, JobKind, "change only a job's count; the object has the new one"},
	{StopJob, JobKind, "stop or purge a job, or end some of its instances"},
	{ExportVolume, JobKind, "export a local volume, or restore its backups into another; asked for each job that uses the volume. " +
		"The rules for stop_job apply, too"},
	{PromoteJob, JobKind, "promote the canaries of a job's deployment"},
	{DispatchJob, JobKind, "start a run of a batch job that has parameters"},
	{ClaimRoute, JobKind, "give a job its routes; asked in addition to run_job whenever a job with routes is submitted or rolled back"},
	{ClaimTCPRoute, JobKind, "give a job its TCP routes; asked like claim_route, which is only about routes with a host"},
	{ClaimWildcard, JobKind, "give a job routes for a wildcard host, such as *.example.com; asked in addition to claim_route"},
	{ManageFrontDoor, JobKind, "create, change or stop a job that is a front door; asked in addition to the change's own action"},
	{ViewSecret, SecretKind, "see the name of a team's secret"},
	{ChangeSecret, SecretKind, "set or delete a team's secret"},
	{ViewScheduler, SchedulerKind, "see what concerns the whole job scheduler, such as its members and metrics"},
	{ManageScheduler, SchedulerKind, "change the job scheduler's members, or take a backup, which has all teams' secrets"},
}

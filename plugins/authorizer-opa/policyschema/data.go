package policyschema

// Data returns the schema of the shipped policies' data.json and of the shared teams. Sites can add top-level and per-team keys.
func Data() *Schema {
	profiles := list("the seccomp profiles that it may ask for, or unconfined")
	profiles.Items.Examples = []string{"unconfined"}
	deployed := list("the names of jobs; one that ends with * is a prefix")
	amount := &Schema{Type: Number, Description: "the amount of a resource"}
	team := &Schema{Type: Object, Description: "a team", Properties: map[string]*Schema{
		"roles":             list("the roles that it may use, with those below them"),
		"users":             list("the users of the machine that its tasks may run as; never root"),
		"user_namespaces":   flag("whether it may run images as any user in a user namespace; true by default"),
		"viewer_groups":     list("the groups whose members may see its jobs, frameworks, tasks and files"),
		"images":            list("the only images that it may use; an entry that ends with a slash is a prefix. Without this key, it may use any"),
		"networks":          list("the only networks that it may use; host is the agent's own. Without this key, it may use any"),
		"volumes":           list("the prefixes of the volumes that it may mount, as DRIVER/NAME"),
		"volume_options":    list("the options and CSI secrets that it may pass to volume drivers, as KEY=VALUE"),
		"volume_roles":      list("the roles above its own whose persistent volumes it may use"),
		"host_paths":        list("the folders of the machine that it may mount, with anything in them"),
		"gpus":              flag("whether it may use GPUs; false by default"),
		"limits":            list("the resources whose limit may be above the request; cpus by default", limitNames...),
		"reserve":           flag("whether it may reserve resources for its roles; false by default"),
		"shrink":            flag("whether it may shrink its persistent volumes; false by default"),
		"capabilities":      list("the Linux capabilities that it may ask for", capabilities()...),
		"seccomp_profiles":  profiles,
		"members":           list("the principals, and groups as group:NAME, who may manage its jobs and secrets, and see and enter its tasks"),
		"owners":            list("like members, but they may also kill its tasks and frameworks, and manage its local volumes"),
		"viewers":           list("like members, but they may only see its jobs, frameworks, tasks and files"),
		"deployers":         {Type: Object, Description: "who may deploy which of its jobs, by principal or group:NAME", Additional: deployed},
		"audiences":         list("the audiences for which its tasks may get identity tokens; vault by default"),
		"calico_namespaces": list("the Calico namespaces that its tasks may choose besides default; its own name by default"),
		"hosts":             list("the hosts that its routes may have; *.example.com is every name below example.com, and * is any. None by default"),
		"route_ports":       list("the front door's ports that its TCP routes may take, such as 5432 or 7000-7009. None by default"),
		"expose_to":         list("the only teams or principals that it may expose ports to; * allows all. Without this key, it may expose to all"),
		"front_door":        flag("whether it may run a front door, which has the private keys of all teams' routes; false by default"),
		"low_ports":         flag("whether its tasks may have ports of the machines below 1024; true without this key"),
		"balancers":         list("in a shared team, who may get its jobs' endpoints from the job scheduler"),
		"dns":               flag("in a shared team, whether all teams can resolve its jobs' names"),
		"role":              {Type: String, Description: "in a shared team, the role of its jobs; it grants nothing, unlike roles"},
		"user":              {Type: String, Description: "in a shared team, who runs the tasks that name no user; it grants nothing, unlike users"},
		"personal_users":    flag("in a shared team, whether each job runs as the user with the name of the person who starts it"),
		"default_network":   {Type: String, Description: "in a shared team, the network of the jobs that name none; it grants nothing"},
		"workspace_idle":    {Type: String, Description: "in a shared team, how long a workspace may be idle; it grants nothing"},
		"max_priority":      {Type: Number, Description: "in a shared team, the highest priority that its members may give a job"},
		"person_limit":      {Type: Object, Description: "in a shared team, the most that one person's jobs may use at once", Additional: amount},
		"budget":            {Type: Object, Description: "in a shared team, the resource-hours for each month", Additional: amount},
		"id":                {Type: String, Description: "in a shared team, what tells it from an earlier team of the same name"},
	}}
	return &Schema{Draft: draft, Title: "The data.json of Mezzo's shipped policies", Type: Object, Properties: map[string]*Schema{
		"admins":        list("the principals who may do everything"),
		"admin_groups":  list("the groups whose members may do everything"),
		"monitors":      list("in the shared teams, the principals who may read all of the job scheduler's metrics"),
		"removed_teams": list("in the shared teams, the names of former teams"),
		"teams":         {Type: Object, Description: "the teams, by their principals", Additional: team},
	}}
}

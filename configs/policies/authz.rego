# These policies decide who may do and see what in this cluster:
#
#   allow    must be true for a request to be allowed
#   deny     has the reasons why a request is denied, even if allow is true
#
# The input has the subject (principal, groups, claims, authenticated), the action (such as run_task), the kind of the object
# (task, framework, role, ...) and the object's fields. docs/reference/policy-input.md describes them.
#
# Changes take effect at once. If the new policies don't compile, the previous ones stay in force. To check them first,
# run `mezzo policy check` and `mezzo policy test` with this folder.
#
# Administrators and teams are listed in data.json.
package mezzo.authz

# METADATA
# title: Allowed requests
# description: Requests that no rule allows are denied.
# entrypoint: true
default allow := false

# Without authentication, everything is allowed: only this machine can reach the cluster then. With authentication,
# this rule never applies.
allow if not input.subject.authenticated

# Administrators may do everything.
allow if admin

# To name more administrators, add a rule for listed_admin. Another rule for admin would lack the exception for executors.
admin if {
	listed_admin
	not unprivileged_executor
}

listed_admin if input.subject.principal in data.admins

listed_admin if in_one_of(data.admin_groups)

# An executor launches containers in the name of its framework's principal. Unless it runs as root, it doesn't get an administrator's
# rights that way: any of its tasks could use them to take over the machine.
unprivileged_executor if input.subject.claims.executor_user != "root"

# Any file can add a rule for admin. If one forgets the exception, the executor gets nothing instead of everything.
deny contains "a rule for admin matches an executor that doesn't run as root; make it a rule for listed_admin" if {
	unprivileged_executor
	admin
}

# Loop over the listed groups, not the subject's. A token can have a thousand groups, and looping over them for each team would take seconds.
in_one_of(groups) if {
	some group in groups
	group in input.subject.groups
}

# People in a team's viewer_groups may see its frameworks, its tasks and their files.
allow if {
	input.action == "view_framework"
	some team in viewed_teams
	input.object.principal == team
}

allow if {
	input.action in {"view_task", "view_executor", "access_sandbox"}
	some team in viewed_teams
	input.object.framework.principal == team
}

viewed_teams contains name if {
	count(input.subject.groups) > 0
	some name, team in data.teams
	in_one_of(team.viewer_groups)
}

# Teams register frameworks in their own roles and the roles below them.
allow if {
	input.action == "register_framework"
	some role in data.teams[input.subject.principal].roles
	within(input.object.name, role)
}

# This is the reason that users see if they ask for another role. Without --role, `mezzo run` asks for the role *.
deny contains sprintf("your team may use only these roles and those below them: %s", [concat(", ", roles)]) if {
	input.action == "register_framework"
	input.subject.authenticated
	not admin
	roles := data.teams[input.subject.principal].roles
	name := input.object.name
	every role in roles { not within(name, role) }
}

# A role below a team's own can be another team's.
deny contains "the role belongs to another team; to share it, an administrator can list it for both teams in data.json" if {
	input.action == "register_framework"
	input.subject.authenticated
	not admin
	not asks_for_own_role
	some role in data.teams[input.subject.principal].roles
	startswith(input.object.name, concat("", [role, "/"]))
	count(roles_below[role]) > 0 # this only keeps the filter small
}

# This is a separate rule because `not own_role(...)` can't always become a filter. Without a filter, OPA must decide each role separately.
asks_for_own_role if own_role(input.object.name)

# A framework keeps its roles while it's subscribed. If data.json gives one to another team, the framework must not reach that team's
# volumes and secrets. Agents check this, too, so their data.json must list the roles.
deny contains "your team no longer has this role; subscribe with one that data.json lists for it" if {
	input.action == "run_task"
	input.subject.authenticated
	not listed_admin
	role := input.object.role
	not own_role(role)
}

# A team's framework may also register without a role. It gets no offers until it asks for a role.
allow if {
	input.action == "register_framework"
	not input.object.name
	data.teams[input.subject.principal]
}

# Everybody may control and see their own frameworks and tasks.
allow if {
	input.action in {"kill_task", "view_task", "view_executor", "access_sandbox"}
	input.object.framework.principal == input.subject.principal
}

# Everybody may run tasks in their own frameworks. On the machine, they may only be the users that data.json lists for their team,
# and never root. Don't list users who can use sudo or Docker: they can become root.
allow if {
	input.action == "run_task"
	input.object.framework.principal == input.subject.principal
	own_user
}

own_user if input.object.user in users

# If a task with an image needs another user, even root, Mezzo asks whether it may have that user in a user namespace, without rights on
# the machine. That's how teams run stock images. To deny it to a team, set "user_namespaces": false in data.json.
own_user if {
	input.object.user_scope == "container"
	team := data.teams[input.subject.principal]
	object.get(team, "user_namespaces", true)
}

# Everybody may see, enter and control the containers of their own frameworks, as `mezzo exec` does. That excludes those that an
# administrator has started there, and other users than the team's. Only administrators may have standalone containers.
allow if {
	input.action in {"view_container", "attach_container_output", "wait_nested_container", "kill_nested_container", "remove_nested_container"}
	input.object.framework.principal == input.subject.principal
	input.object.owner == input.subject.principal
}

allow if {
	input.action in {"launch_nested_container", "launch_nested_container_session", "attach_container_input"}
	input.object.framework.principal == input.subject.principal
	input.object.owner == input.subject.principal
	own_user
}

deny contains "teams may run commands in their tasks only as their own users, and only administrators as root" if {
	input.action in {"launch_nested_container", "launch_nested_container_session"}
	input.subject.authenticated
	not admin
	not own_user
}

# Teams may reserve resources for their own roles if data.json lets them. They may always give back what they have reserved.
allow if {
	input.action == "reserve_resources"
	own_role(input.object.role)
}

allow if {
	input.action == "unreserve_resources"
	input.object.principal == input.subject.principal
}

# Teams may create volumes and disks on what is reserved for their roles. The role * means unreserved: a disk there would outlive
# its framework and count toward no quota.
allow if {
	input.action in {"create_volume", "create_mount_disk", "create_block_disk", "destroy_mount_disk", "destroy_block_disk"}
	input.object.role != "*"
	own_role(input.object.role)
}

# Only the team that created a volume may resize or destroy it, and only while the team has the volume's role.
allow if {
	input.action in {"resize_volume", "destroy_volume"}
	input.object.volume_principal == input.subject.principal
	own_role(input.object.role)
}

allow if {
	input.action in {"view_framework", "teardown_framework"}
	input.object.principal == input.subject.principal
}

# Everybody may see roles, quotas, planned maintenance, settings and metrics.
allow if input.action in {"view_role", "get_quota", "get_maintenance_schedule", "get_maintenance_status", "view_flags"}

allow if {
	input.action == "get_endpoint_with_path"
	input.object.method in {"GET", "HEAD"}
}

# This is the reason that users see if a task has the wrong user.
deny contains "teams may run tasks only as their own users, and only administrators as root; set the user of the task or the framework" if {
	input.action == "run_task"
	input.subject.authenticated
	not admin
	not own_user
}

# Teams may mount only volumes whose DRIVER/NAME begins as data.json lists for them. An option can make a driver mount other data
# under such a name, so teams may pass only the options that data.json lists for them. The secrets of a CSI volume count as options.
deny contains "teams may mount only their own volumes; data.json lists how their names begin" if {
	input.action == "run_task"
	input.subject.authenticated
	not admin
	some volume in input.object.volumes
	not own_volume(volume)
}

deny contains "teams may pass options and secrets to volume drivers only if data.json lists them in the team's volume_options" if {
	input.action == "run_task"
	input.subject.authenticated
	not admin
	some option in input.object.volume_options
	not option in volume_options
	not local_size(option)
}

# Teams may choose the size of their local volumes; the plugin's max_size caps it. The input doesn't say which volume an option is for,
# so this holds only for tasks without other drivers.
local_size(option) if {
	startswith(option, "size=")
	only_local_volumes
}

only_local_volumes if {
	every volume in input.object.volumes { startswith(volume, "local/") }
}

volume_options contains option if some option in data.teams[input.subject.principal].volume_options

own_volume(volume) if {
	some prefix in data.teams[input.subject.principal].volumes
	startswith(volume, prefix)
}

# The volumes of a team web-shop, local/web-shop-*, also begin with local/web-. So the longest prefix in data.json decides who owns a
# volume. To share volumes, list the same prefix for several teams.
deny contains "the volume belongs to another team, whose prefix in data.json is longer than your team's" if {
	input.action == "run_task"
	input.subject.authenticated
	not admin
	some volume in input.object.volumes
	some prefix in longer_prefixes
	startswith(volume, prefix)
	not own_volume_within(volume, prefix)
}

longer_prefixes contains prefix if {
	some own in data.teams[input.subject.principal].volumes
	some team in data.teams
	some prefix in team.volumes
	prefix != own
	startswith(prefix, own)
}

own_volume_within(volume, prefix) if {
	some own in data.teams[input.subject.principal].volumes
	startswith(own, prefix)
	startswith(volume, own)
}

# Teams may see, grow and delete the local volumes that they may mount.
allow if {
	input.action in {"view_local_volume", "grow_local_volume", "delete_local_volume"}
	name := input.object.name
	some own in data.teams[input.subject.principal].volumes
	startswith(name, own)
	longer := {prefix | some prefix in longer_prefixes; prefix != own; startswith(prefix, own)}
	every prefix in longer { not startswith(name, prefix) }
}

# The role eng/web is also offered the persistent volumes of eng, which may be another team's.
deny contains sprintf("your team may not use the persistent volumes of the role %s; an administrator can list it as one of the team's volume_roles in data.json", [role]) if {
	input.action == "run_task"
	input.subject.authenticated
	not admin
	some role in input.object.volume_roles
	not own_volume_role(role)
	not role in volume_roles
}

volume_roles contains role if some role in data.teams[input.subject.principal].volume_roles

# This keeps teams away from the files of the agents' machines, except for the folders that data.json lists for them.
deny contains "teams may mount only the host_paths that data.json lists for them" if {
	input.action == "run_task"
	input.subject.authenticated
	not admin
	some path in input.object.host_paths
	not mountable(path)
}

mountable(path) if {
	some folder in data.teams[input.subject.principal].host_paths
	within(path, folder)
}

# Only the teams that data.json allows to use GPUs get them.
deny contains "your team may not use GPUs; an administrator can allow it with \"gpus\": true in data.json" if {
	input.action == "run_task"
	input.subject.authenticated
	"gpus" in input.object.resources
	not admin
	not data.teams[input.subject.principal].gpus
}

# Reservations don't end with the framework that made them, so a team could take all machines away from the others for good.
deny contains "your team may not reserve resources; an administrator can allow it with \"reserve\": true in data.json" if {
	input.action == "reserve_resources"
	input.subject.authenticated
	not admin
	not data.teams[input.subject.principal].reserve
}

# The role eng/web is also offered what is reserved for eng, which may be another team's. By refining that reservation, a team could keep the
# resources for good, and read the files on a disk.
deny contains "your team may refine only the reservations of its own roles; an administrator can do it with `mezzo reserve --from`" if {
	input.action == "reserve_resources"
	input.subject.authenticated
	not admin
	not own_parent_role
}

# This is a separate rule so that a missing parent_role is denied, too.
own_parent_role if input.object.parent_role == "*"

own_parent_role if own_role(input.object.parent_role)

# A volume keeps its data when it shrinks, so a team could fill the same space again and again, until the disk is full.
deny contains "your team may not shrink volumes; an administrator can do it, or allow it with \"shrink\": true in data.json" if {
	input.action == "resize_volume"
	input.object.resize == "shrink"
	input.subject.authenticated
	not admin
	not data.teams[input.subject.principal].shrink
}

# Many capabilities let a task become root on its machine, so teams get only those that data.json lists for them, such as CAP_NET_RAW.
deny contains sprintf("your team may not use %s; an administrator can list it as one of the team's capabilities in data.json", [capability]) if {
	input.action == "run_task"
	input.subject.authenticated
	not admin
	some capability in input.object.capabilities
	not capability in capabilities
}

# Without the usual seccomp profile, a task can make user namespaces, and in them use up what other tasks need.
deny contains sprintf("your team may not use the seccomp profile %s; an administrator can list it as one of the team's seccomp_profiles in data.json", [profile]) if {
	input.action == "run_task"
	input.subject.authenticated
	not admin
	profile := input.object.seccomp_profile
	not profile in seccomp_profiles
}

seccomp_profiles contains profile if some profile in data.teams[input.subject.principal].seccomp_profiles

# Privileged containers, and those that share the agent's processes or memory, can reach everything on their machine.
deny contains "only administrators may run privileged containers, or share the namespaces of agents" if {
	input.action == "run_task"
	input.subject.authenticated
	not admin
	some _ in input.object.privileges
}

capabilities contains capability if some capability in data.teams[input.subject.principal].capabilities

# If data.json has a list of images for a team, its tasks may use no others. An entry that ends with a slash allows all images
# whose names begin with it, such as registry.example.com/web/.
deny contains sprintf("the team may not use the image %s, only those that data.json lists for it", [image]) if {
	input.action == "run_task"
	images := list_of("images")
	some image in input.object.images
	not listed(image, images)
}

listed(image, images) if image in images

listed(image, images) if {
	some prefix in images
	endswith(prefix, "/")
	startswith(image, prefix)
}

# The same for networks. The network "host" is the agent's own.
deny contains sprintf("the team may not use the network %s, only those that data.json lists for it", [network]) if {
	input.action == "run_task"
	networks := list_of("networks")
	some network in input.object.networks
	not network in networks
}

# An administrator's executor usually has no team. If any team has a list, give the executor an empty one, or it could use everything.
list_of(name) := data.teams[input.subject.principal][name]

list_of(name) := [] if {
	unprivileged_executor
	listed_admin
	not data.teams[input.subject.principal][name]
	some team in data.teams
	team[name]
}

# Quotas don't count limits above a task's request. A task with a higher limit for mem can fill its machine, and get other tasks killed. So a team
# may set a higher limit only for cpus, unless data.json has a "limits" list for the team.
deny contains sprintf("the team may not set a limit for %s above the request; request more, or have an administrator add it to the team's limits in data.json", [name]) if {
	input.action == "run_task"
	input.subject.authenticated
	not admin
	some name in input.object.limits
	not name in limits
}

default limits := ["cpus"]

limits := data.teams[input.subject.principal].limits

users contains user if {
	some user in data.teams[input.subject.principal].users
	user != "root"
}

# An administrator's executor may keep its own user.
users contains input.subject.claims.executor_user if {
	listed_admin
	unprivileged_executor
}

# Secrets, volumes and quotas go by role, so a team with eng must not get another team's eng/web. The longest role in data.json decides who
# owns a role. To share one, list it for several teams.
own_role(name) if {
	some role in data.teams[input.subject.principal].roles
	name == role
}

own_role(name) if {
	some role in data.teams[input.subject.principal].roles
	startswith(name, concat("", [role, "/"]))
	not listed_below(name, role)
}

listed_below(name, role) if name in roles_below[role]

listed_below(name, role) if {
	some prefix in prefixes_below[role]
	startswith(name, prefix)
}

# This gives the same answer as own_role. It can't become a filter, but it doesn't loop over other teams' roles, which would
# take seconds for a task with a thousand volume_roles.
own_volume_role(name) if {
	some role in data.teams[input.subject.principal].roles
	within(name, role)
	not strings.any_prefix_match(concat("", [name, "/"]), prefixes_below[role])
}

# These are rules, not functions, so that OPA searches the teams once for a decision instead of once for each name.
roles_below[role] := below if {
	some role in data.teams[input.subject.principal].roles
	prefix := concat("", [role, "/"])
	below := {longer | longer := data.teams[_].roles[_]; startswith(longer, prefix)}
}

prefixes_below[role] := prefixes if {
	below := roles_below[role]
	prefixes := [concat("", [longer, "/"]) | some longer in below]
}

within(name, role) if name == role

within(name, role) if startswith(name, concat("", [role, "/"]))

# This policy decides as Apache Mesos does with its ACLs.
#
#   acls/data.json     the ACLs, in Mesos's own format; edit them as before
#   actions/data.json  the lists that decide about each action, and the field of the object that they're compared with
#   data.json          the principals who may do what Mesos has no ACL for, such as reloading plugins
#
# You can add files with your own allow and deny rules.
package mezzo.authz

default allow := false

# An action has one list, or two that must both agree.
allow if {
	not beyond_mesos
	[check] = data.actions[input.action]
	permits(check)
}

allow if {
	[first, second] = data.actions[input.action]
	permits(first)
	permits(second)
}

allow if {
	beyond_mesos
	administrator
}

# An executor launches containers in the name of its framework's principal, who may run the tasks of many users. So unless it runs
# as root, it must keep its own user.
deny contains "an executor that doesn't run as root may launch containers only as its own user" if {
	input.action == "run_task"
	user := input.subject.claims.executor_user
	user != "root"
	input.object.user != user
}

# The ACLs for entering containers look only at the executor's user. They would let a tenant type into a root shell that an
# operator has opened in the tenant's task.
deny contains "only administrators may type into another principal's container that runs as root, if its executor doesn't" if {
	input.action == "attach_container_input"
	input.subject.authenticated
	not administrator
	input.object.user == "root"
	input.object.executor_user != "root"
	input.object.owner != input.subject.principal
}

beyond_mesos if not data.actions[input.action]

beyond_mesos if {
	input.action == "get_endpoint_with_path"
	input.object.method != "GET"
}

administrator if input.subject.principal in data.admins

# Without authentication, nobody can be told apart.
administrator if {
	not input.subject.authenticated
	permissive
}

permissive if object.get(data.acls, "permissive", true) == true

# The first entry that matches the principal and the object decides. If there is none, permissive does.
permits(check) if {
	some i, entry in data.acls[check.list]
	names_principal(entry.principals)
	not refuses(check, entry)
	names_object(check, entry[check.entity])
	not refused_before(check, i)
}

permits(check) if {
	permissive
	end := count(object.get(data.acls, check.list, []))
	not refused_before(check, end)
}

refused_before(check, end) if {
	some i, entry in data.acls[check.list]
	i < end
	names_principal(entry.principals)
	refuses(check, entry)
	names_object(check, entry[check.entity])
}

refuses(_, entry) if entry.principals.type == "NONE"

refuses(check, entry) if entry[check.entity].type == "NONE"

# NONE matches everything, just like ANY.
everything(entity) if entity.type in {"ANY", "NONE"}

names_principal(entity) if everything(entity)

names_principal(entity) if input.subject.principal in entity.values

names_object(_, entity) if everything(entity)

names_object(check, entity) if {
	check.field != "framework.principal"
	input.object[check.field] in entity.values
}

names_object(check, entity) if {
	check.field == "framework.principal"
	input.object.framework.principal in entity.values
}

# eng/% stands for the roles below eng, but not for eng.
names_object(check, entity) if {
	check.entity == "roles"
	some value in entity.values
	endswith(value, "/%")
	prefix := trim_suffix(value, "%")
	startswith(input.object[check.field], prefix)
}

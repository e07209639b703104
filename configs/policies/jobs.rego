# Who may see and change the job scheduler's jobs and secrets. What a job's tasks may use is decided when they start, by the rules for run_task.
package mezzo.authz

# With this marker, the allow rules decide about jobs. Without it, the scheduler admits a team's members, and only deny rules count.
governs_jobs := true

job_reads := {"view_job", "view_job_endpoints"}

member_actions := job_reads | {"run_job", "scale_job", "stop_job", "promote_job", "dispatch_job", "view_secret", "change_secret"}

# Owners and members may do everything with their team's jobs and secrets.
allow if {
	input.action in member_actions
	some team in joined_teams
	input.object.team == team
}

# Viewers may see jobs, but not even the names of the team's secrets.
allow if {
	input.action in job_reads
	some team in viewed_teams
	input.object.team == team
}

# Deployers may deploy the jobs that are listed for them, and watch how that goes.
allow if {
	input.action in {"view_job", "run_job", "scale_job", "promote_job"}
	deploys_job
}

# They may also remove the previews that they have made.
allow if {
	input.action == "stop_job"
	input.object.operation in {"stop", "purge"}
	input.object.preview_by == input.subject.principal
	deploys_job
}

# They may read the output of the versions that they have made, but no other file. Only the job scheduler sets these labels.
allow if {
	input.action == "access_sandbox"
	some [team, pattern] in deployed_patterns
	input.object.output in {"stdout", "stderr"}
	input.object.framework.principal == team
	input.object.labels["mezzo.author"] == input.subject.principal
	fits_job_pattern(input.object.labels["mezzo.job"], pattern)
}

# They may set the secrets of their jobs. With this operation, the job scheduler also asks for run_job on every job that uses the secret.
allow if {
	input.action == "change_secret"
	input.object.operation == "deploy"
	some [team, _] in deployed_patterns
	input.object.team == team
}

deployed_patterns contains [team, pattern] if {
	some team
	some deployer, patterns in data.teams[team].deployers
	names_subject(deployer)
	some pattern in patterns
}

deploys_job if {
	some [team, pattern] in deployed_patterns
	input.object.team == team
	job_name_matches(pattern)
}

job_name_matches(pattern) if fits_job_pattern(input.object.name, pattern)

fits_job_pattern(name, pattern) if name == pattern

fits_job_pattern(name, pattern) if {
	endswith(pattern, "*")
	startswith(name, trim_suffix(pattern, "*"))
}

# The field membership says what the scheduler's own settings make the subject. So the people in jobs.hcl needn't be in data.json, too.
allow if {
	input.action in member_actions
	input.object.membership in {"member", "admin"}
}

allow if {
	input.action == "view_job_endpoints"
	input.object.membership == "balancer"
}

allow if {
	input.action in {"view_scheduler", "manage_scheduler"}
	input.object.membership == "admin"
}

allow if {
	input.action == "view_scheduler"
	input.object.part == "metrics"
	input.object.membership == "monitor"
}

# Members may see the part of the scheduler that is only about their team.
allow if {
	input.action == "view_scheduler"
	input.object.membership == "member"
	input.object.team != ""
}

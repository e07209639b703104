package migrate

import (
	"slices"
	"strings"
)

// limit is a restriction that Mezzo puts on tasks, and that Mesos either lacks or enforces only with certain isolators.
type limit struct {
	name string
	// needs names the configuration block that enables the limit. It's inContainers if the limit requires the Linux launcher.
	needs string
	// had lists the Mesos isolators that impose the same limit. The limit isn't new to an agent that used one of these isolators.
	had  string
	text string
}

const inContainers = "containers"

var agentLimits = []limit{
	{"memory", cgroups, "cgroups/mem cgroups/all", "a task is killed if it uses more than its mem, unless it sets a higher limit"},
	{"CPU time", cgroups, "cgroups/cpu cgroups/all", "busy tasks share the CPUs in proportion to their cpus"},
	{"memory of all tasks", cgroups, "", "tasks can't use the machine's last gigabyte, or the last eighth of a small one. Files in memory that " +
		"outlive a task count toward its principal's other tasks"},
	{"processes", cgroups, "", "a task can have as large a share of the machine's processes and threads as of its memory, and at least 4,096; " +
		"set pids_limit in plugin isolator cgroups for more"},
	{"TCP buffers", cgroups, "", "with cgroups version 1, they can be only as large as the task's memory limit"},
	{"devices", cgroups, "cgroups/devices cgroups/all", "tasks can open only harmless devices, such as /dev/null; add others to allowed_devices, " +
		"or set limit_devices = false in plugin isolator cgroups"},
	{"files", disk, "", "a task can have one file for each 4 KiB of its disk, and what it writes to its image counts; over_quota says what happens beyond that"},

	{"other processes", inContainers, "namespaces/pid", "a task sees only its own, unless it sets share_pid_namespace and " +
		"disallow_sharing_agent_pid_namespace is false"},
	{"shared memory", inContainers, "namespaces/ipc", "a task has its own IPC namespace and /dev/shm, whose size is default_container_shm_size"},
	{"folders", inContainers, "", "a task sees only its own sandbox, where setuid programs and device files don't work. Unless it's root, it can't " +
		"reach systemd, D-Bus or cron, and has its own /tmp with private_files, or if the machine's is in memory; mount what it needs as a volume"},
	{"capabilities", inContainers, "linux/capabilities", "root in an image has at most Docker's; set effective_capabilities for others"},
	{"seccomp", inContainers, "linux/seccomp", "tasks with an image get Docker's profile; set seccomp_profile_name for another"},
	{"system calls", inContainers, "", "a task that isn't root can't use keyrings, setns or chattr, and needs to be unconfined for perf and user namespaces"},
	{"setuid programs", inContainers, "linux/nnp", "sudo and the like give nothing to some tasks that aren't root, such as those with volumes or their own network"},

	{"downloads", "", "", "a task's URIs can take 2 hours and add 16 GiB in 1,000,000 files; raise fetcher_timeout, fetcher_max_size or " +
		"fetcher_max_files. Unpacking can use as much memory as the task requests, or else fetcher_spare_memory"},
	{"images", inContainers, "", "a pull can add 64 GiB in 2,000,000 files; raise max_size or max_files in images"},
	{"sandboxes", "", "", "the agent keeps 10,000 of a principal's ended tasks, even before gc_delay is over; raise max_sandboxes_per_principal"},
	{"tasks of a principal", "", "", "at least 1,000 fit on an agent, and more on large machines; raise max_principal_memory"},
}

// dockerLimits apply to tasks of type DOCKER, which bypass the isolators in Mesos.
var dockerLimits = []limit{
	{"disk of Docker's tasks", disk, "", "over_quota applies to them, too"},
	{"ports of Docker's tasks", ports, "", "the action in the ports block applies to them, too"},
}

var masterLimits = []limit{
	{"tasks of a principal", "", "", "their descriptions can take a quarter of the master's memory, at about 250,000 tasks for each GiB; raise max_principal_memory"},
	{"size of a task", "", "", "its description can have 4 MiB, and a group can have 40 tasks"},
}

// limits reports the limits that are new to this daemon's tasks.
func (m *Migration) limits() {
	all := masterLimits
	if m.options.Daemon == "agent" {
		all = agentLimits
	}
	if m.usesDocker() {
		all = slices.Concat(all, dockerLimits)
	}
	for _, l := range all {
		had := slices.ContainsFunc(strings.Fields(l.had), func(name string) bool { return slices.Contains(m.items("isolation"), name) })
		applies := m.find(l.needs, false) != nil
		if l.needs == inContainers {
			applies = m.value("launcher") == "" || m.value("launcher") == "linux"
		}
		if applies && !had {
			m.say(NewLimit, l.name, "%s", l.text)
		}
	}
	m.say(NewLimit, "others", "docs/reference/limits.md has those on the sizes of requests and descriptions")
}

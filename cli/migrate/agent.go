package migrate

import (
	"cmp"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

var agentFlags = table{
	"master":                    partOf("", text).but("becomes the setting masters. Check that it has the addresses of Mezzo's masters, not Mesos's; --masters sets them"),
	"ip6 ip6_discovery_command": obsolete("a setting of libprocess; listen can be an IPv6 address"),
	"resources":                 by((*Migration).resources, "resources"),

	"attributes default_role launcher frameworks_home reconfiguration_policy seccomp_config_dir seccomp_profile_name": same(text),

	"strict switch_user docker_volume_chown disallow_sharing_agent_ipc_namespace disallow_sharing_agent_pid_namespace": same(boolean),

	`recovery_timeout executor_registration_timeout executor_reregistration_timeout executor_shutdown_grace_period gc_delay
	disk_watch_interval fetcher_stall_timeout`: same(duration),

	"fetcher_cache_size default_container_shm_size": same(size),
	"effective_capabilities bounding_capabilities":  same(capabilities).json(),
	"executor_environment_variables":                same(variables).json(),
	"default_container_info":                        same(document).json(),
	"host_path_volume_force_creation":               same(list(":")),
	"allowed_devices":                               by((*Migration).devices, "allowed_devices").json(),
	"hadoop_home":                                   toDo("add a program for hdfs to fetcher_programs"),

	"runtime_dir":       changed("Mezzo has its own, /run/mezzo"),
	"launcher_dir":      changed("the helper programs are next to mezzo"),
	"sandbox_directory": same(text),
	"fetcher_cache_dir appc_store_dir docker_store_dir docker_volume_checkpoint_dir": changed("this is kept in work_dir"),

	"agent_features image_providers containerizers": partOf("", text).but("everything that Mezzo supports is always on, including containers of type DOCKER"),
	"recover": {outcome: Changed, note: "agents always recover; SIGUSR1 ends an agent with its tasks", harmless: "reconnect"},
	"registration_backoff_factor http_heartbeat_interval max_completed_executors_per_framework": changed("the value is built in"),

	"gc_disk_headroom":                       same(fraction),
	"gc_non_executor_container_sandboxes":    changed("they're deleted after gc_delay, or by REMOVE_CONTAINER"),
	"http_command_executor":                  changed("command tasks need no executor process"),
	"http_executor_domain_sockets":           same(boolean),
	"domain_socket_location":                 changed("executors find the socket in their environment"),
	"executor_reregistration_retry_interval": obsolete("a setting for executors that use libprocess"),

	"docker_registry":                  by((*Migration).registry, "registry in images"),
	"docker_config":                    to("/images/", document).json(),
	"docker_ignore_runtime":            to("/images/", boolean),
	"appc_simple_discovery_uri_prefix": to("/images/", text),
	"image_gc_config":                  by((*Migration).imageCollection, "disk_headroom and keep in images").json(),
	"image_provisioner_backend": to("/images/backend", choice(
		map[string]any{"copy": "copy", "overlay": "overlay", "aufs": "overlay", "bind": "overlay"}, "copy, overlay, aufs or bind")),
	"docker docker_socket docker_remove_delay docker_kill_orphans docker_mesos_image": changed("containers of type DOCKER run without Docker"),
	"docker_stop_timeout": partOf("", durationOrZero).but("becomes kill_grace_period and executor_shutdown_grace_period, for all types of tasks. " +
		"As in Mesos, a longer executor_shutdown_grace_period wins"),

	"csi_plugin_config_dir":        toDo(`add a driver block for each file to plugin "volume" "csi"`),
	"resource_provider_config_dir": same(text).but(`the drivers that its files name need blocks in plugin "volume" "csi", which starts them`),
	"disk_profile_adaptor":         toDo(`add a profile block for each profile to its driver in plugin "volume" "csi"`),
	"volume_gid_range":             to("/volume_gid", firstOfSpan).but("one group is enough, because tasks can't reach the volumes of others"),
	"resource_estimator qos_controller": {
		outcome: Changed, harmless: "noop",
		note: "with an estimator, the plugin oversubscription-slack lends what tasks leave unused, and preempts when they need it",
	},
	"qos_correction_interval_min oversubscribed_resources_interval": changed("the oversubscription plugin has one interval for both"),

	"credential":                  changed("agents prove who they are with certificates"),
	"http_credentials":            partOf("credentials_file, a copy, if authentication is on", text).json(),
	"authorizer":                  by((*Migration).authorizer, "the authorizer plugin"),
	"secret_resolver":             toDo("replace it with a plugin of the kind secret"),
	"container_logger":            toDo("output goes to the sandbox, where max_output_size rotates it; to send it elsewhere, add a plugin of the kind logger"),
	"authenticate_http_executors": same(boolean),
	"jwt_secret_key":              changed("every executor gets a token, which needs no key file"),

	"authenticatee authentication_backoff_factor authentication_timeout_min authentication_timeout_max": obsolete("a setting of SASL over libprocess"),
}

// agent adds what every agent needs.
func (m *Migration) agent() {
	masters := m.options.Masters
	if old := m.value("master"); len(masters) == 0 && old != "" && !strings.HasPrefix(old, "zk://") {
		masters = []string{strings.TrimPrefix(old, "master@")}
	}
	if len(masters) == 0 {
		m.say(Mistake, "master", "Mezzo's agents don't look for masters in ZooKeeper; pass their addresses with --masters")
	}
	for _, address := range masters {
		_, port, _ := net.SplitHostPort(address)
		if _, err := strconv.ParseUint(port, 10, 16); err != nil {
			m.Report = append(m.Report, Item{Outcome: Mistake, Flag: "master", Text: strconv.Quote(address) + " isn't HOST:PORT; pass an address like master1:5050 with --masters"})
		}
	}
	m.set("/masters", masters)
	m.set("/work_dir", m.stateDir())
	for _, name := range []string{"disallow_sharing_agent_ipc_namespace", "disallow_sharing_agent_pid_namespace"} {
		if m.value(name) == "" {
			m.say(Changed, name, "the default is true")
		}
	}
	if m.value("authenticate_http_executors") == "" {
		m.say(Changed, "authenticate_http_executors", "the default is true if the agent has authentication")
	}
	m.isolators()
	m.portMappers()
	m.oversubscription()
}

func (m *Migration) usesDocker() bool { return slices.Contains(m.items("containerizers"), "docker") }

// stopTimeout gives tasks as much time after SIGTERM as Mesos's executor for Docker does.
func (m *Migration) stopTimeout() {
	timeout, grace := m.value("docker_stop_timeout"), cmp.Or(m.value("executor_shutdown_grace_period"), "5secs")
	if length(timeout) > length(grace) {
		grace = timeout
		m.set("/executor_shutdown_grace_period", grace)
	}
	if length(grace) > 0 && (length(timeout) > 0 || m.usesDocker()) {
		m.set("/kill_grace_period", grace)
	}
}

// resources leaves out GPUs if the isolator adds them.
func (m *Migration) resources(value string) error {
	if _, err := resource.Parse(value, resource.DefaultRole); err != nil {
		return err
	}
	if m.find(gpu, false) != nil && strings.Contains(value, "gpus") {
		value = strings.Join(slices.DeleteFunc(split(value, ";"), func(r string) bool { return strings.HasPrefix(strings.TrimSpace(r), "gpus:") }), ";")
		m.say(Changed, "resources", "isolator-gpu offers the GPUs that it finds, so resources needn't have them")
	}
	m.set("/resources", value)
	return nil
}

func (m *Migration) devices(value string) error {
	var list struct {
		Allowed []struct {
			Device struct{ Path string }
			Access struct{ Read, Write bool }
		} `json:"allowed_devices"`
	}
	err := decode(value, &list)
	var paths []string
	for _, d := range list.Allowed {
		if d.Access.Read && d.Access.Write {
			paths = append(paths, path.Clean(d.Device.Path))
		} else {
			m.say(ToDo, "allowed_devices", "%s is left out; add it if tasks may both read and write it", d.Device.Path)
		}
	}
	m.set("/allowed_devices", paths)
	return err
}

func (m *Migration) registry(value string) error {
	host, plain := strings.CutPrefix(strings.TrimSuffix(value, "/"), "http://")
	if plain {
		m.set("/images/insecure_registries", []string{host})
	}
	m.set("/images/registry", strings.Replace(host, "https://registry-1.docker.io", "docker.io", 1))
	return nil
}

func (m *Migration) imageCollection(value string) error {
	var c struct {
		Headroom numeral[float64]                               `json:"image_disk_headroom"`
		Excluded []struct{ Docker, Appc struct{ Name string } } `json:"excluded_images"`
	}
	err := decode(value, &c)
	var keep []string
	for _, image := range c.Excluded {
		keep = append(keep, image.Docker.Name+image.Appc.Name)
	}
	m.set("/images/disk_headroom", float64(c.Headroom))
	m.set("/images/keep", keep)
	return err
}

package migrate

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

const portMapping = "instead of network/port_mapping, use a CNI network with the plugins portmap and bandwidth"

var isolatorFlags = table{
	"isolation": partOf("plugin blocks, where they aren't built in", text),

	"cgroups_hierarchy":                 to(cgroups+"/hierarchy", text),
	"cgroups_enable_cfs":                to(cgroups+"/enable_cfs", boolean),
	"cgroups_limit_swap":                to(cgroups+"/limit_swap", boolean),
	"revocable_cpu_low_priority":        to(cgroups+"/", boolean),
	"perf_events":                       to(cgroups+"/", list(",")),
	"perf_interval perf_duration":       to(cgroups+"/", duration),
	"cgroups_net_cls_primary_handle":    to(cgroups+"/net_cls_major", func(s string) (any, error) { return strings.TrimPrefix(s, "0x"), nil }),
	"cgroups_net_cls_secondary_handles": changed("containers can get any minor number"),
	"cgroups_root":                      changed("Mezzo's root is mezzo, because Mesos removes the cgroups that it doesn't know from its own"),
	"cgroups_destroy_timeout":           changed("the plugin's timeout applies"),

	"cgroups_cpu_enable_pids_and_tids_count network_cni_metrics":        changed("statistics need no setting"),
	"agent_subsystems systemd_enable_support systemd_runtime_directory": changed("the agent's systemd unit takes care of this"),

	"container_disk_watch_interval":                    to(disk+"/interval", duration),
	"xfs_quota_headroom":                               to(disk+"/headroom", size),
	"xfs_project_range":                                by((*Migration).projects, "first_project_id and last_project_id").in(disk),
	"enforce_container_disk_quota xfs_kill_containers": partOf(describe(disk+"/over_quota"), boolean).in(disk),

	"network_cni_config_dir":         to(cni+"/config_dir", text),
	"network_cni_plugins_dir":        to(cni+"/plugin_dirs", list(":")),
	"network_cni_root_dir_persist":   changed("the plugin keeps its records in work_dir"),
	"default_container_dns":          by((*Migration).dns, describe(cni+"/dns")).json().in(cni),
	"container_ports_watch_interval": to(ports+"/interval", duration),
	"container_ports_isolated_range": to(ports+"/only", portRange),
	"enforce_container_ports":        partOf(describe(ports+"/action"), boolean).in(ports),
	"check_agent_port_range_only":    {outcome: ToDo, note: "set `only` in the ports block to the agent's ports", needs: ports, harmless: "false"},

	`ephemeral_ports_per_container eth0_name lo_name egress_rate_limit_per_container egress_rate_per_cpu minimum_egress_rate_limit
	maximum_egress_rate_limit egress_ceil_limit egress_burst egress_unique_flow_per_container egress_flow_classifier_parent
	ingress_rate_limit_per_container ingress_rate_per_cpu minimum_ingress_rate_limit maximum_ingress_rate_limit ingress_ceil_limit
	ingress_burst ingress_isolate_existing_containers network_link_speed network_enable_socket_statistics_summary
	network_enable_socket_statistics_details network_enable_snmp_statistics network_enable_rate_statistics
	network_rate_statistics_window network_rate_statistics_interval`: changed(portMapping),

	"nvidia_gpu_devices": to(gpu+"/devices", list(",")),
}

// isolatorBlocks are the blocks that replace Mesos's isolators.
var isolatorBlocks = map[string]string{
	"cgroups/cpu": cgroups, "cgroups/mem": cgroups, "cgroups/devices": cgroups, "cgroups/pids": cgroups,
	"disk/du": disk, "posix/disk": disk, "disk/xfs": disk, "network/cni": cni, "network/ports": ports, "gpu/nvidia": gpu,
	"docker/volume": "plugin volume dvdcli",
}

var (
	// optionalControllers are the isolators that isolator-cgroups has to be told about.
	optionalControllers = strings.Fields("cgroups/all cgroups/blkio cgroups/cpuset cgroups/hugetlb cgroups/net_cls cgroups/net_prio cgroups/perf_event")
	builtIn             = strings.Fields(`posix/cpu posix/mem posix/rlimits filesystem/posix filesystem/linux filesystem/shared docker/runtime
		appc/runtime namespaces/pid namespaces/ipc linux/capabilities linux/devices linux/seccomp environment_secret volume/secret
		volume/image volume/host_path volume/sandbox_path`)
)

// isolators adds the plugins for the flag isolation.
func (m *Migration) isolators() {
	if m.usesDocker() { // Docker has both
		m.block(cgroups)
		m.block(cni)
		m.say(ToDo, "containerizers", "for Docker's BRIDGE mode, install the CNI plugins and a network called bridge or mesos-bridge")
	}
	if m.value("network_cni_config_dir") != "" {
		m.block(cni)
	}
	var controllers []string
	for _, name := range m.items("isolation") {
		switch {
		case slices.Contains(optionalControllers, name):
			controllers = append(controllers, strings.TrimPrefix(name, "cgroups/"))
			m.set(cgroups+"/controllers", controllers)
		case isolatorBlocks[name] != "":
			m.block(isolatorBlocks[name])
			m.configure(name)
		case name == "linux/nnp":
			m.set("/no_new_privs", true)
		case name == "network/port_mapping":
			m.say(ToDo, "isolation", portMapping)
		case name == "volume/csi":
			m.say(ToDo, "isolation", `add plugin "volume" "csi" with your drivers`)
		case !slices.Contains(builtIn, name):
			m.unknownIsolator(name)
		}
	}
}

// portMappers reports the networks that use Mesos's port mapper, which isolator-cni replaces by portmap when it reads them.
func (m *Migration) portMappers() {
	folder, dirs := m.value("network_cni_config_dir"), split(cmp.Or(m.value("network_cni_plugins_dir"), "/opt/cni/bin:/usr/lib/cni"), ":")
	if folder == "" {
		return
	}
	installed := slices.ContainsFunc(dirs, func(dir string) bool { return exists(m.path(dir + "/portmap")) })
	names, _ := m.list(folder) // the plugin warns about what it can't read
	for _, name := range names {
		file := path.Join(folder, name)
		switch text, _ := m.readFile(file); {
		case !strings.Contains(text, `"mesos-cni-port-mapper"`):
		case installed:
			m.say(Changed, file, "works as it is, with the CNI plugin portmap instead of mesos-cni-port-mapper. Its chain in iptables isn't used")
		default:
			m.say(ToDo, file, "install the CNI plugin portmap in %s, or add its folder to plugin_dirs; it replaces mesos-cni-port-mapper", strings.Join(dirs, " or "))
		}
	}
}

func (m *Migration) unknownIsolator(name string) {
	if meant := display.Suggest(name, slices.Concat(slices.Sorted(maps.Keys(isolatorBlocks)), optionalControllers, builtIn)); meant != "" {
		m.say(Mistake, "isolation", "there is no isolator %q%s", name, meant)
		return
	}
	m.say(ToDo, "isolation", "replace %q with a plugin of the kind isolator", name)
}

// configure keeps Mesos's defaults where those of a plugin would end more tasks, or serve fewer.
func (m *Migration) configure(isolator string) {
	either := func(flag, on, off string) string {
		if m.on(flag) {
			return on
		}
		return off
	}
	switch isolator {
	case "disk/du", "posix/disk":
		m.set(disk+"/over_quota", either("enforce_container_disk_quota", "kill", "report"))
	case "disk/xfs":
		m.set(disk+"/method", "xfs")
		m.set(disk+"/over_quota", either("enforce_container_disk_quota", either("xfs_kill_containers", "kill", "deny"), "report"))
	case "network/ports":
		m.set(ports+"/action", either("enforce_container_ports", "kill", "log"))
	case "docker/volume":
		m.set("plugin volume dvdcli/drivers", []string{"*"})
	}
}

func (m *Migration) projects(value string) error {
	first, last, err := span(value)
	m.set(disk+"/first_project_id", first)
	m.set(disk+"/last_project_id", last)
	return err
}

func portRange(value string) (any, error) {
	first, last, err := span(value)
	return fmt.Sprintf("%d-%d", first, last), err
}

func (m *Migration) dns(value string) error {
	type entry struct {
		Mode string `json:"network_mode"`
		Name string `json:"network_name"`
		DNS  struct{ Nameservers, Search, Options []string }
	}
	var info struct{ Mesos, Docker []entry }
	err := decode(value, &info)
	all := slices.Concat(info.Mesos, info.Docker)
	for i := range all {
		if all[i].Mode == "BRIDGE" {
			all[i].Name = "bridge"
		}
	}
	// The first block that applies is used, so those for all networks come last.
	slices.SortStableFunc(all, func(a, b entry) int { return strings.Compare(b.Name, a.Name) })
	for _, e := range all {
		block := m.block(cni).AppendNewBlock("dns", nil).Body()
		if e.Name != "" {
			setIn(block, "networks", []string{e.Name})
		}
		setIn(block, "nameservers", e.DNS.Nameservers)
		setIn(block, "search", e.DNS.Search)
		setIn(block, "options", e.DNS.Options)
	}
	return err
}

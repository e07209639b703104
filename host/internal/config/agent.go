package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	"github.com/mezzo-cluster/mezzo/internal/sys/memsize"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func (a *Agent) fields() []field {
	return slices.Concat(a.ownFields(), a.sandboxFields(), a.containerFields())
}

func (a *Agent) ownFields() []field {
	return []field{
		address("listen", &a.Listen),
		address("advertise", &a.Advertise),
		addresses("masters", &a.Masters),
		texts("disabled_endpoints", &a.DisabledEndpoints),
		text("hostname", &a.Hostname),
		text("region", &a.Region),
		text("zone", &a.Zone),
		path("work_dir", &a.WorkDir).must(),
		path("runtime_dir", &a.RuntimeDir),
		path("resource_provider_config_dir", &a.ResourceProviderConfigDir),
		path("plugin_dir", &a.PluginDir),
		boolean("insecure", &a.Insecure),
		allowAnonymous(&a.AllowAnonymous, "reads", "writes"),
		text("join_token", (*string)(&a.JoinToken)).secret(&a.JoinToken),
		path("join_token_file", &a.JoinTokenFile),
		boolean("enrolled", &a.Enrolled),
		text("resources", &a.Resources).and(func() error {
			_, err := resource.Parse(a.Resources, "*")
			return example(err, `"cpus:4;mem:4096;disk:10000;ports:[31000-32000]"`)
		}),
		attributes("attributes", &a.Attributes).and(func() error {
			_, err := resource.ParseAttributes(a.Attributes)
			return example(err, `{ rack = "r7" }`)
		}),
		text("default_role", &a.DefaultRole).and(func() error {
			_, err := resource.Parse("cpus:1", a.DefaultRole)
			return example(err, `"eng/web"`)
		}),
		secretMap("executor_environment_variables", &a.ExecutorEnvironmentVariables),
		duration("kill_grace_period", &a.KillGracePeriod).positive(&a.KillGracePeriod),
		duration("executor_shutdown_grace_period", &a.ExecutorShutdownGracePeriod),
		boolean("authenticate_http_executors", &a.AuthenticateHTTPExecutors),
		boolean("http_executor_domain_sockets", &a.HTTPExecutorDomainSockets),
		duration("executor_registration_timeout", &a.ExecutorRegistrationTimeout).positive(&a.ExecutorRegistrationTimeout),
		duration("executor_reregistration_timeout", &a.ExecutorReregistrationTimeout).between(&a.ExecutorReregistrationTimeout, 0, 15*time.Second),
		duration("executor_heartbeat_interval", &a.ExecutorHeartbeatInterval).between(&a.ExecutorHeartbeatInterval, time.Second, 24*time.Hour),
		duration("recovery_timeout", &a.RecoveryTimeout),
		duration("launch_timeout", &a.LaunchTimeout).positive(&a.LaunchTimeout),
		boolean("strict", &a.Strict),
		oneOf("reconfiguration_policy", &a.ReconfigurationPolicy, "equal", "additive", "any"),
		texts("reboot_command", &a.RebootCommand),
		boolean("switch_user", &a.SwitchUser),
		boolean("docker_volume_chown", &a.DockerVolumeChown),
		count("volume_gid", &a.VolumeGID, 0),
		oneOf("launcher", &a.Launcher, "linux", "posix", "windows"),
	}
}

func (a *Agent) sandboxFields() []field {
	return []field{
		text("sandbox_directory", &a.SandboxDirectory).and(func() error {
			if dir := a.SandboxDirectory; !filepath.IsAbs(dir) || filepath.Dir(dir) == dir || filepath.Clean(dir) != dir {
				return fmt.Errorf("%q is not a plain absolute path such as /mnt/mesos/sandbox", dir)
			}
			return nil
		}),
		text("frameworks_home", &a.FrameworksHome),
		boolean("fetcher_isolation", &a.FetcherIsolation),
		duration("fetcher_timeout", &a.FetcherTimeout),
		duration("fetcher_stall_timeout", &a.FetcherStallTimeout).positive(&a.FetcherStallTimeout),
		size("fetcher_max_size", &a.FetcherMaxSize),
		count("fetcher_max_files", &a.FetcherMaxFiles, 1),
		size("fetcher_spare_memory", &a.FetcherSpareMemory).orZero(&a.FetcherSpareMemory),
		size("fetcher_cache_size", &a.FetcherCacheSize).orZero(&a.FetcherCacheSize),
		textMap("fetcher_programs", &a.FetcherPrograms).and(func() error { return fetcher.CheckPrograms(a.FetcherPrograms) }),
		duration("gc_delay", &a.GCDelay),
		share("gc_disk_headroom", &a.GCDiskHeadroom),
		duration("disk_watch_interval", &a.DiskWatchInterval).positive(&a.DiskWatchInterval),
		size("max_output_size", &a.MaxOutputSize),
		count("max_output_files", &a.MaxOutputFiles, 1).and(func() error {
			if a.MaxOutputFiles > containerizer.MaxOutputFiles {
				return fmt.Errorf("at most %d files can be kept: raise max_output_size instead", containerizer.MaxOutputFiles)
			}
			return nil
		}),
		size("max_principal_memory", &a.MaxPrincipalMemory),
		count("max_sandboxes_per_principal", &a.MaxSandboxes, 1),
	}
}

func (a *Agent) containerFields() []field {
	return []field{
		capabilities("effective_capabilities", &a.EffectiveCapabilities),
		capabilities("bounding_capabilities", &a.BoundingCapabilities),
		path("seccomp_config_dir", &a.SeccompConfigDir),
		text("seccomp_profile_name", &a.SeccompProfileName),
		boolean("no_new_privs", &a.NoNewPrivs),
		boolean("docker_capabilities", &a.DockerCapabilities),
		boolean("unprivileged_low_ports", &a.UnprivilegedLowPorts),
		boolean("hide_syslog", &a.HideSyslog),
		boolean("private_files", &a.PrivateFiles),
		boolean("seccomp_without_image", &a.SeccompWithoutImage),
		boolean("user_namespaces", &a.UserNamespaces),
		count("user_namespace_first_id", &a.UserNamespaceFirstID, 1<<16),
		count("max_small_containers_per_principal", &a.MaxSmallContainers, 0),
		count("max_volumes_per_principal", &a.MaxVolumes, 0),
		size("default_container_shm_size", &a.DefaultContainerShmSize),
		boolean("disallow_sharing_agent_ipc_namespace", &a.DisallowSharingAgentIPCNamespace),
		boolean("disallow_sharing_agent_pid_namespace", &a.DisallowSharingAgentPIDNamespace),
		text("default_container_info", &a.DefaultContainerInfo).and(func() error {
			_, err := a.DefaultContainer()
			return example(err, `jsonencode({ type = "MESOS", volumes = [{ container_path = "/tmp", host_path = "tmp", mode = "RW" }] })`)
		}),
		texts("allowed_devices", &a.AllowedDevices).and(func() error {
			for _, path := range a.AllowedDevices {
				if !strings.HasPrefix(path, "/dev/") || filepath.Clean(path) != path {
					return fmt.Errorf("%q is not the path of a device in /dev", path)
				}
			}
			return nil
		}),
		texts("host_path_volume_force_creation", &a.HostPathVolumeForceCreation).and(func() error {
			for i, folder := range a.HostPathVolumeForceCreation {
				if !filepath.IsAbs(folder) {
					return fmt.Errorf("%q is not an absolute path", folder)
				}
				a.HostPathVolumeForceCreation[i] = filepath.Clean(folder)
			}
			return nil
		}),
	}
}

// DefaultContainer returns the container of tasks that have none, or nil.
func (a *Agent) DefaultContainer() (*mesos.ContainerInfo, error) {
	if a.DefaultContainerInfo == "" {
		return nil, nil //nolint:nilnil // see above
	}
	info := &mesos.ContainerInfo{}
	return info, mesosjson.Unmarshal([]byte(a.DefaultContainerInfo), info)
}

func decodeAgent(block *hcl.Block, eval *hcl.EvalContext, sources map[string][]byte) (*Agent, hcl.Diagnostics) {
	a := newAgent()
	a.MaxPrincipalMemory = agentQuota(memsize.Usable())
	content, diags := decode(block.Body, eval, a.fields(), append(securityBlocks(), hcl.BlockHeaderSchema{Type: "images"})...)
	rest, bad := a.takeImages(content, eval)
	diags = append(diags, bad...)
	diags = append(diags, decodeSecurity(rest, eval, sources, &a.TLS, &a.Authentication)...)
	if diags.HasErrors() {
		return a, diags
	}
	diags = append(diags, checkDomain(block, a.Region, a.Zone)...)
	diags = append(diags, a.setJoinTLS(content, sources)...)
	diags = append(diags, a.checkListeners(content, block)...)
	return a, diags
}

// capabilities is a list of Linux capabilities, with or without CAP_.
func capabilities(name string, to *[]string) field {
	return texts(name, to).and(func() error {
		for i, c := range *to {
			full, err := docker.Capability(c)
			if err != nil {
				return err
			}
			(*to)[i] = full
		}
		return nil
	})
}

// example adds a valid value to an error.
func example(err error, right string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w; a valid value is %s", err, right)
}

// attributes accepts Mesos's text ("rack:r7;level:10") or a map ({ rack = "r7" }). The entries of a map are sorted by
// name.
func attributes(name string, to *string) field {
	return field{name: name, to: to, kind: "map or string", set: func(v cty.Value) error {
		if v.Type() == cty.String {
			*to = v.AsString()
			return nil
		}
		var m map[string]string
		if err := textMap(name, &m).set(v); err != nil {
			return fmt.Errorf("must be a map of strings, or text such as \"rack:r7;level:10\", not %s", v.Type().FriendlyName())
		}
		entries := make([]string, 0, len(m))
		for key, value := range m {
			if key == "" || strings.ContainsAny(key, ":;") || value == "" || strings.Contains(value, ";") {
				return fmt.Errorf("attribute %q = %q is empty or contains \";\" or \":\"", key, value)
			}
			entries = append(entries, key+":"+value)
		}
		sort.Strings(entries)
		*to = strings.Join(entries, ";")
		return nil
	}}
}

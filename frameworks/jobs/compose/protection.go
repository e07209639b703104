package compose

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/clusterimage"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
)

// protections honors or refuses the keys that protect something, because a warning would leave the service more open than its file
// says. It leaves a key that asks for less protection to warnOfLeftovers. Call it before rights and volumes.
func (s *service) protections() {
	for _, option := range take(&s.config.SecurityOpt) {
		s.securityOption(option)
	}
	s.userNamespace()
	s.processLimit()
	s.storageLimit()
	s.checkSysctls()
	s.checkMounts()
	s.checkRest()
}

// refuseProtection refuses a protection that Mezzo can't give.
func (s *service) refuseProtection(k key, what, advice string) {
	s.refuse(k, "%s can't be enforced, and the service would be less protected than the file says; %s", what, advice)
}

const removeIt = "remove it to run without that protection"

// relaxations are the security options that only turn a protection off.
var relaxations = []string{
	"apparmor=unconfined", "label=disable", "label=nested", "label=type:spc_t", "label=type:container_runtime_t", "label=type:unconfined_t",
	"systempaths=unconfined", "disable=",
}

func (s *service) securityOption(option string) {
	name, value := docker.SplitSecurityOption(option)
	switch k := s.key("security_opt", option); {
	case name == docker.NoNewPrivileges:
		s.parameter("security_opt", "security-opt", option)
	case name == "seccomp" && value == "unconfined":
		s.task.Seccomp = value
	case name == "seccomp" && value == "builtin": // the default for an image
	case name == "seccomp":
		s.refuseProtection(k, "the seccomp profile "+value,
			"put it into the agents' seccomp_config_dir and name it in a job file's seccomp, or remove it to get Docker's default")
	case slices.Contains(relaxations, name+"="+value), slices.Contains([]string{"writable-cgroups", "credentialspec", "unmask"}, name):
		s.warn(k, "security_opt %s has no effect: %s", option, agentsKernel)
	default:
		s.refuseProtection(k, "security_opt "+option, removeIt)
	}
}

// userNamespace honors Podman's modes, which all ask for a user namespace. Docker has only host, which asks for none.
func (s *service) userNamespace() {
	if mode := &s.config.UserNSMode; *mode != "" && *mode != "host" {
		s.inform(s.key("userns_mode"), "it runs in its team's user namespace, which has its own mapping of IDs instead of %s", take(mode))
		s.task.Labels = job.Merge(s.task.Labels, map[string]string{"user_namespace": "true"})
	}
}

func (s *service) processLimit() {
	limit := take(&s.config.PidsLimit)
	if limits := s.config.Deploy.Resources.Limits; limits != nil {
		limit = cmp.Or(take(&limits.Pids), limit)
	}
	if limit > 0 {
		s.parameter("pids_limit", "pids-limit", strconv.FormatInt(limit, 10))
	}
}

func (s *service) storageLimit() {
	text, found := s.config.StorageOpt["size"]
	if !found {
		return
	}
	var size types.UnitBytes
	if err := size.DecodeMapstructure(text); err != nil {
		s.refuse(s.key("storage_opt", "size"), "storage_opt's size must be a size such as 10G, not %q", text)
	}
	s.task.Disk = megabytes(size)
	delete(s.config.StorageOpt, "size")
}

// protectiveSysctls has the last part of the name of each sysctl that restricts a container's network, with the values that do so.
// It has none for IPv6 as a whole, because the cluster's network doesn't carry it.
var protectiveSysctls = map[string][]string{
	"ip_forward": {"0"}, "forwarding": {"0"}, "accept_redirects": {"0"}, "secure_redirects": {"0"}, "send_redirects": {"0"},
	"accept_source_route": {"0"}, "rp_filter": {"1", "2"}, "icmp_echo_ignore_all": {"1"}, "ping_group_range": {"1 0"},
}

func (s *service) checkSysctls() {
	for _, name := range sortedKeys(s.config.Sysctls) {
		value, last := strings.Join(strings.Fields(s.config.Sysctls[name]), " "), name[strings.LastIndex(name, ".")+1:]
		reservesPorts := last == "ip_unprivileged_port_start" && value == "1024"
		if reservesPorts || slices.Contains(protectiveSysctls[last], value) && !strings.HasPrefix(name, "net.ipv6.") {
			s.refuseProtection(s.key("sysctls", name), "the sysctl "+name+"="+value,
				"remove it, and set it with the CNI plugin tuning in the agent's network configuration")
		}
	}
}

func (s *service) checkMounts() {
	if k := s.key("volumes", optionPrefix+"noexec"); s.has(k) { // compose-go drops the options that it doesn't know
		s.refuseProtection(k, "a volume's option noexec", "use tmpfs, which has it, or "+removeIt)
	}
	for n, v := range s.config.Volumes {
		switch {
		case v.Bind == nil:
		case v.Bind.Recursive == "disabled" && !s.isUsers(v.Source, s.model.written[s.name].Volumes[n].Source):
			s.refuseProtection(s.key("volumes", v.Target), "recursive: disabled", "mount a folder without mounts below it instead")
		case v.Bind.Recursive == "readonly": // a read-only mount always covers those below it
			v.Bind.Recursive = ""
		}
	}
	for _, d := range s.config.Devices {
		if d.Permissions != "" && (!strings.Contains(d.Permissions, "r") || !strings.Contains(d.Permissions, "w")) {
			s.refuseProtection(s.key("devices", d.Source), "the access "+d.Permissions+" to "+d.Source,
				"remove that part, and restrict the device's file on the agents")
		}
	}
}

func (s *service) checkRest() {
	c := &s.config
	const usualUmask = 0o022
	if c.Umask != nil && *c.Umask&^usualUmask != 0 {
		s.refuseProtection(s.key("umask"), "umask", "run umask in the entrypoint instead")
	}
	if c.Isolation == "hyperv" {
		s.refuseProtection(s.key("isolation"), "isolation: hyperv", "name a runtime that uses virtual machines, or "+removeIt)
	}
	if c.LogDriver == "none" || c.Logging != nil && c.Logging.Driver == "none" {
		s.refuseProtection(s.key("logging"), "the logging driver none",
			"remove it; your team's viewers can read the output, so send what they mustn't see to /dev/null")
	}
	pinned := strings.Contains(s.task.Image, "@") || strings.HasPrefix(s.task.Image, clusterimage.Host+"/")
	if c.PullPolicy == types.PullPolicyNever && !pinned { // a registry could have a stranger's image of that name
		s.refuseProtection(s.key("pull_policy"), "pull_policy: never", "add build, or send your image with `mezzo image push`")
	}
}

// checkUploadedMode refuses the mode of a large config if it keeps users out. An upload has its source's mode instead.
func (s *service) checkUploadedMode(name string, mode *types.FileMode) {
	if mode != nil && *mode&0o004 == 0 {
		s.refuseProtection(s.key("configs", name), "the mode of a config that is a folder or above 8 KiB", "make it a secret, or "+removeIt)
	}
}

package access

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
)

// hostNetwork is what policies call the agent's own network.
const hostNetwork = "host"

// demands is the combined requirements of one instance's tasks.
type demands struct {
	// lists has the list-valued fields of the "task" object in the policies' input, by field name.
	lists            map[string][]string
	amounts          map[string]float64
	users, audiences []string
	// mainImages and profiles have an entry for each task.
	mainImages, profiles []string
}

// describeTasks returns the "users", "audiences" and "task" fields of a job's policy input. It first modifies the tasks: it
// translates their Docker parameters into regular fields, as the master would get them. Otherwise, the policies could miss a setting.
func describeTasks(tasks []*mesos.TaskInfo, executor *mesos.ExecutorInfo) map[string]any {
	d := demands{lists: map[string][]string{}, amounts: map[string]float64{}}
	for _, t := range tasks {
		docker.Translate(t)
		d.addTask(t)
	}
	d.addResources(executor.GetResources())
	d.addNetworks(cmp.Or(executor.GetContainer(), tasks[0].GetContainer()))
	d.addPrivileges(executor.GetContainer())
	task, amounts := map[string]any{}, map[string]any{}
	for name, list := range d.lists {
		task[name] = distinct(list)
	}
	for name, amount := range d.amounts {
		amounts[name] = amount
	}
	task["amounts"], task["resources"] = amounts, slices.Sorted(maps.Keys(amounts))
	task["user"], task["image"], task["seccomp_profile"] = common(d.users), common(d.mainImages), common(d.profiles)
	return map[string]any{"users": distinct(d.users), "audiences": distinct(d.audiences), "task": present(task)}
}

// addBackupImages adds a job's backup images to the fields that describeTasks returned. The policies must see these
// images, because a backup can read the volume's data and the backup's secret.
func addBackupImages(fields map[string]any, t *job.Task) {
	task, _ := fields["task"].(map[string]any)
	for _, b := range t.Backups() {
		if images, _ := task["images"].([]string); b.Image != "" {
			task["images"] = distinct(append(images, b.Image))
		}
	}
}

func common(values []string) string {
	if len(slices.Compact(slices.Clone(values))) != 1 {
		return ""
	}
	return values[0]
}

func (d *demands) add(field string, values ...string) {
	d.lists[field] = append(d.lists[field], values...)
}

func (d *demands) addTask(t *mesos.TaskInfo) {
	c := t.GetContainer()
	image := cmp.Or(c.GetDocker().GetImage(), c.GetMesos().GetImage().GetDocker().GetName())
	d.users, d.mainImages = append(d.users, t.GetCommand().GetUser()), append(d.mainImages, image)
	d.audiences = append(d.audiences, audiencesOf(t)...)
	d.add("images", image)
	d.addResources(t.GetResources())
	d.addGPUPart(t.GetLabels())
	d.addVolumes(c)
	d.addPrivileges(c)
	d.add("capabilities", docker.Requested(t, true)...) // a job's input doesn't say how its tasks will run, so assume the most rights
	d.addProfile(c)
}

func (d *demands) addResources(all []*mesos.Resource) {
	for _, r := range all {
		d.amounts[r.GetName()] += r.GetScalar().GetValue()
		for _, ports := range r.GetRanges().GetRange() {
			d.amounts[r.GetName()] += float64(ports.GetEnd() - ports.GetBegin() + 1)
			for n := ports.GetBegin(); n <= min(ports.GetEnd(), 1023); n++ {
				d.add("low_ports", strconv.FormatUint(n, 10))
			}
		}
	}
}

// addGPUPart adds a task's GPU fraction to the "gpus" amount. The fraction comes from a label, because the GPU resource
// itself belongs to a separate holder task.
func (d *demands) addGPUPart(labels *mesos.Labels) {
	for _, l := range labels.GetLabels() {
		if l.GetKey() == gpupart.FractionLabel {
			fraction, _ := strconv.ParseFloat(l.GetValue(), 64) // can't fail: only the scheduler sets the label
			d.amounts["gpus"] += fraction
		}
	}
}

func (d *demands) addVolumes(c *mesos.ContainerInfo) {
	for _, v := range c.GetVolumes() {
		d.add("images", v.GetImage().GetDocker().GetName())
		if p := cmp.Or(v.GetHostPath(), v.GetSource().GetHostPath().GetPath()); p != "" {
			d.add("host_paths", path.Clean(strings.ReplaceAll(p, `\`, "/")))
		}
		if named := v.GetSource().GetDockerVolume(); named != nil {
			d.add("volumes", named.GetDriver()+"/"+named.GetName())
			for _, option := range named.GetDriverOptions().GetParameter() {
				d.add("volume_options", option.GetKey()+"="+option.GetValue())
			}
		}
	}
}

func (d *demands) addNetworks(c *mesos.ContainerInfo) {
	for _, n := range c.GetNetworkInfos() {
		d.add("networks", n.GetName())
		for _, l := range n.GetLabels().GetLabels() {
			d.add("network_labels", l.GetKey()+"="+l.GetValue())
		}
	}
	switch {
	case len(c.GetNetworkInfos()) > 0:
	case c.GetDocker() != nil:
		d.add("networks", strings.ToLower(c.GetDocker().GetNetwork().String()))
	default:
		d.add("networks", hostNetwork)
	}
}

func (d *demands) addPrivileges(c *mesos.ContainerInfo) {
	linux := c.GetLinuxInfo()
	for name, asked := range map[string]bool{
		"privileged": c.GetDocker().GetPrivileged(), "agent_ipc": linux.GetIpcMode() == mesos.LinuxInfo_SHARE_PARENT, "agent_pid": linux.GetSharePidNamespace(),
	} {
		if asked {
			d.add("privileges", name)
		}
	}
	for _, l := range c.GetRlimitInfo().GetRlimits() {
		d.add("rlimits", "RLIMIT_"+strings.TrimPrefix(l.GetType().String(), "RLMT_"))
	}
}

func (d *demands) addProfile(c *mesos.ContainerInfo) {
	seccomp := c.GetLinuxInfo().GetSeccomp()
	profile := seccomp.GetProfileName()
	if seccomp.GetUnconfined() {
		profile = "unconfined"
	}
	d.profiles = append(d.profiles, profile)
}

func audiencesOf(t *mesos.TaskInfo) (audiences []string) {
	for _, v := range t.GetContainer().GetVolumes() {
		if r := v.GetSource().GetSecret().GetReference(); r.GetName() == secret.IdentityName {
			audiences = append(audiences, r.GetKey())
		}
	}
	return audiences
}

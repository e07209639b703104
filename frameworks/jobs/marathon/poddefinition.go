package marathon

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// pod is a pod as users describe it. Fields of type `any` have the same format as in an app, so the code for apps validates them.
type pod struct {
	ID          string            `json:"id"`
	Version     string            `json:"version,omitempty"`
	User        string            `json:"user,omitempty"`
	Role        string            `json:"role,omitempty"`
	Labels      map[string]string `json:"labels,omitempty"`
	Environment object            `json:"environment,omitempty"`
	Secrets     any               `json:"secrets,omitempty"`
	Containers  []podContainer    `json:"containers"`
	Volumes     []podVolume       `json:"volumes,omitempty"`
	Networks    []network         `json:"networks"`
	Scaling     struct {
		Kind      string `json:"kind"`
		Instances int    `json:"instances"`
	} `json:"scaling"`
	Scheduling          podScheduling `json:"scheduling"`
	ExecutorResources   resources     `json:"executorResources"`
	LinuxInfo           any           `json:"linuxInfo,omitempty"`
	LegacySharedCgroups bool          `json:"legacySharedCgroups,omitempty"`
}

type podScheduling struct {
	Backoff struct {
		Backoff        float64 `json:"backoff"`
		BackoffFactor  float64 `json:"backoffFactor"`
		MaxLaunchDelay float64 `json:"maxLaunchDelay"`
	} `json:"backoff"`
	Upgrade   any `json:"upgrade,omitempty"`
	Placement struct {
		Constraints           []podConstraint `json:"constraints,omitempty"`
		AcceptedResourceRoles []string        `json:"acceptedResourceRoles,omitempty"`
	} `json:"placement,omitzero"`
	KillSelection       string `json:"killSelection"`
	UnreachableStrategy any    `json:"unreachableStrategy,omitempty"`
}

type podConstraint struct {
	FieldName string `json:"fieldName"`
	Operator  string `json:"operator"`
	Value     string `json:"value,omitempty"`
}

type resources struct {
	CPUs float64 `json:"cpus"`
	Mem  float64 `json:"mem"`
	Disk float64 `json:"disk"`
	GPUs int     `json:"gpus,omitempty"`
}

// podVolume is a volume of a pod. If only Name is set, the volume is ephemeral.
type podVolume struct {
	Name       string `json:"name"`
	Host       string `json:"host,omitempty"`
	Secret     string `json:"secret,omitempty"`
	Persistent any    `json:"persistent,omitempty"`
}

type podContainer struct {
	Name           string    `json:"name"`
	Exec           podExec   `json:"exec,omitzero"`
	Resources      resources `json:"resources"`
	ResourceLimits any       `json:"resourceLimits,omitempty"`
	Image          struct {
		Kind       string            `json:"kind"`
		ID         string            `json:"id"`
		ForcePull  bool              `json:"forcePull,omitempty"`
		PullConfig *secretReference  `json:"pullConfig,omitempty"`
		Labels     map[string]string `json:"labels,omitempty"`
	} `json:"image,omitzero"`
	Endpoints    []endpoint        `json:"endpoints,omitempty"`
	Environment  object            `json:"environment,omitempty"`
	User         string            `json:"user,omitempty"`
	Labels       map[string]string `json:"labels,omitempty"`
	HealthCheck  *podCheck         `json:"healthCheck,omitempty"`
	Check        *podCheck         `json:"check,omitempty"`
	Artifacts    []fetch           `json:"artifacts,omitempty"`
	VolumeMounts []struct {
		Name      string `json:"name"`
		MountPath string `json:"mountPath"`
		ReadOnly  bool   `json:"readOnly,omitempty"`
	} `json:"volumeMounts,omitempty"`
	Lifecycle struct {
		KillGracePeriodSeconds *float64 `json:"killGracePeriodSeconds,omitempty"`
	} `json:"lifecycle,omitzero"`
	LinuxInfo any  `json:"linuxInfo,omitempty"`
	TTY       bool `json:"tty,omitempty"`
}

type podExec struct {
	Command struct {
		Shell string   `json:"shell,omitempty"`
		Argv  []string `json:"argv,omitempty"`
	} `json:"command"`
	OverrideEntrypoint bool `json:"overrideEntrypoint,omitempty"`
}

type endpoint struct {
	Name          string            `json:"name"`
	ContainerPort *int              `json:"containerPort,omitempty"`
	HostPort      *int              `json:"hostPort,omitempty"`
	Protocol      []string          `json:"protocol"`
	Labels        map[string]string `json:"labels,omitempty"`
	NetworkNames  []string          `json:"networkNames,omitempty"`
}

type podCheck struct {
	HTTP                   *checkedEndpoint `json:"http,omitempty"`
	TCP                    *checkedEndpoint `json:"tcp,omitempty"`
	Exec                   *podExec         `json:"exec,omitempty"`
	GracePeriodSeconds     *float64         `json:"gracePeriodSeconds,omitempty"`
	IntervalSeconds        float64          `json:"intervalSeconds,omitempty"`
	TimeoutSeconds         float64          `json:"timeoutSeconds,omitempty"`
	DelaySeconds           float64          `json:"delaySeconds,omitempty"`
	MaxConsecutiveFailures *int             `json:"maxConsecutiveFailures,omitempty"`
}

type checkedEndpoint struct {
	Endpoint string `json:"endpoint"`
	Path     string `json:"path,omitempty"`
	Scheme   string `json:"scheme,omitempty"`
}

// storedPod is how a pod is stored in a job's Meta. The "pod" key lets hasPod tell a stored pod from a stored app.
type storedPod struct {
	Pod *pod `json:"pod"`
}

func hasPod(v *job.Version) bool { return strings.HasPrefix(v.Spec.Meta[job.AppKey], `{"pod":`) }

func isPod(j *job.Job) bool { return hasPod(j.Current()) }

// podOf returns a copy of the pod in a version.
func podOf(v *job.Version) *pod {
	stored := storedPod{&pod{Networks: []network{{Mode: hostMode}}}} // a version made by `mezzo job` may have no stored pod
	_ = json.Unmarshal([]byte(v.Spec.Meta[job.AppKey]), &stored)     // only this package writes the JSON, so it's valid
	stored.Pod.ID, stored.Pod.Version, stored.Pod.Scaling.Instances = "/"+v.Spec.Name, stamp(v.Time), *v.Spec.Count
	return stored.Pod
}

// definition wraps the pod in an app definition, so that the same code can deploy and scale both.
func (p *pod) definition() *definition {
	return &definition{ID: p.ID, Instances: p.Scaling.Instances, pod: p}
}

func (d *definition) stored() any {
	if d.pod == nil {
		return d
	}
	p := *d.pod
	p.ID, p.Version, p.Scaling.Instances = d.ID, "", d.Instances
	return storedPod{&p}
}

func parsePod(fields object) (*definition, error) {
	app, p := defaults(), &pod{ExecutorResources: resources{CPUs: 0.1, Mem: 32, Disk: 10}}
	p.Scaling.Kind, p.Scaling.Instances, p.Scheduling.KillSelection = "fixed", 1, app.KillSelection
	b := &p.Scheduling.Backoff
	b.Backoff, b.BackoffFactor, b.MaxLaunchDelay = app.BackoffSeconds, app.BackoffFactor, app.MaxLaunchDelaySeconds
	warnings := dropUnknown(fields, reflect.TypeFor[pod](), "")
	if err := convert(fields, p); err != nil {
		return nil, err
	}
	p.complete()
	d := p.definition()
	d.warnings = warnings
	return d, nil
}

// complete fills in the defaults that can't be set before decoding, because they belong to list items or depend on other fields.
func (p *pod) complete() {
	app := definition{Networks: p.Networks}
	app.completeNetworks()
	p.Networks, p.Scaling.Kind, p.Scheduling.KillSelection = app.Networks, strings.ToLower(p.Scaling.Kind), strings.ToUpper(p.Scheduling.KillSelection)
	for n := range p.Containers {
		c := &p.Containers[n]
		c.Image.Kind = strings.ToUpper(c.Image.Kind)
		for n, f := range c.Artifacts {
			c.Artifacts[n].Extract = cmp.Or(f.Extract, new(true))
		}
		for n := range c.Endpoints {
			e := &c.Endpoints[n]
			if len(e.Protocol) == 0 {
				e.Protocol = []string{"tcp"}
			}
			if !p.joins(containerMode) {
				e.HostPort = cmp.Or(e.HostPort, new(0))
			}
		}
	}
}

func (p *pod) joins(mode string) bool {
	return slices.ContainsFunc(p.Networks, func(n network) bool { return n.Mode == mode })
}

func (p *pod) endpoints() (all []endpoint) {
	for n := range p.Containers {
		all = append(all, p.Containers[n].Endpoints...)
	}
	return all
}

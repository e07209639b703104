package scheduler

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/internal/container/tokenfile"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// task builds the messages for a launch.
type task struct {
	*job.Task

	instance *job.Instance
	version  *job.Version
}

// describe returns the task for a launch. teamUser is the user that the team's configuration names, if any. It comes before the image's
// user, and fallback comes after.
func describe(l placement.Launch, used resource.Resources, teamUser, fallback string) *mesos.TaskInfo {
	t, i := task{&l.Version.Spec.Task, &l.Instance, l.Version}, &l.Instance
	info := &mesos.TaskInfo{
		Name: new(job.DNSName(i.Job)), TaskId: &mesos.TaskID{Value: &i.ID}, AgentId: &mesos.AgentID{Value: &i.Agent},
		Resources: wire.ToMesos(used, wire.Format{RefinedReservations: true, AllocationInfo: true}),
		Command:   t.command(), Container: t.container(), HealthCheck: t.healthCheck(), Check: t.readyCheck(), Discovery: t.discovery(),
		KillPolicy: &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: new(int64(t.KillTimeout.Value()))}},
	}
	if job.IsPull(i.ID) { // or commands such as `mezzo logs` would take it for an instance
		info.Name = new("Pull." + info.GetName())
	}
	// The framework's user isn't enough: masters keep the one that it first had.
	if !t.NamesUser() && (teamUser != "" || !l.Version.UsesImageUser()) {
		info.Command.User = new(cmp.Or(teamUser, fallback))
	}
	info.Labels, info.Limits = labelsOf(t.labels()), t.limits()
	return info
}

func labelsOf(labels map[string]string) *mesos.Labels {
	if len(labels) == 0 {
		return nil
	}
	return &mesos.Labels{Labels: pairs(labels, func(k, v string) *mesos.Label { return &mesos.Label{Key: &k, Value: &v} })}
}

// labels adds the modes of files, and what the image decides. Even "false" matters: a container of type DOCKER has Docker's users by default.
func (t task) labels() map[string]string {
	added := map[string]string{}
	for _, f := range t.AllFiles() {
		if mode := cmp.Or(f.Mode, t.version.FileMode()); mode != "" {
			added[job.FileModeLabel+f.Path] = string(mode)
		}
	}
	for _, s := range t.Secrets {
		if s.Mode != "" {
			added[job.FileModeLabel+s.File] = string(s.Mode)
		}
	}
	for _, id := range t.Identities {
		if id.Mode != "" {
			added[job.FileModeLabel+id.Path] = string(id.Mode)
		}
	}
	for path, owner := range t.Owners() {
		added[jobproto.OwnerLabel+path] = string(owner)
	}
	for _, u := range t.Uploads {
		if u.Sync {
			added[jobproto.SyncLabel+path.Clean(u.Path)] = "true"
		}
	}
	if t.Image != "" {
		added[job.ImageUserLabel] = strconv.FormatBool(t.version.UsesImageUser())
	}
	if t.needsArgumentsLabel() {
		added[jobproto.DockerArgumentsLabel] = "true"
	}
	switch s := &t.version.Spec; {
	case s.KeepsImageVolumes():
		added[jobproto.ImageVolumesLabel] = jobproto.RefuseImageVolumes
	case t.Image != "" && s.Type != job.Batch && len(t.instance.Containers) == 0:
		added[jobproto.ImageVolumesLabel] = "report"
	}
	if t.version.Spec.Preemptible {
		added[lending.PreemptibleLabel] = "true"
	}
	if t.version.Spec.SurviveOOM {
		added[jobproto.SurviveOOMLabel] = "true"
	}
	if t.GPUFraction > 0 {
		added[gpupart.HolderLabel], added[gpupart.FractionLabel] = t.instance.GPU.Holder, strconv.FormatFloat(t.GPUFraction, 'f', -1, 64)
	}
	if t.FrontDoor != nil {
		added[clusternet.FrontDoorLabel] = "true" // policies see only a container's ordinary labels when somebody enters it
	}
	if t.version.UsesImageHealthCheck() {
		added[job.ImageHealthLabel] = "true"
	}
	return job.Merge(t.Labels, t.labelDigest(t.labelChecks(added)))
}

// labelDigest asks the agent for the task's exact image, or to report it. The image's name stays as it was written, for the policies.
// Empty values remove the job's own labels with these keys, which could choose another image than the policies have seen.
func (t task) labelDigest(added map[string]string) map[string]string {
	added[jobproto.ImageDigestLabel], added[jobproto.ByDigestLabel] = "", ""
	if t.HasTag() {
		added[jobproto.ImageDigestLabel] = cmp.Or(t.ImageDigest, jobproto.ReportDigest)
	}
	if jobproto.IsDigest(t.ImageDigest) {
		added[jobproto.ByDigestLabel] = t.ImageDigest
	}
	return added
}

// labelChecks adds what Mesos's messages can't say about checks.
func (t task) labelChecks(added map[string]string) map[string]string {
	if len(t.Health) > 0 {
		t.labelAddress(added, "health_check_address", &t.Health[0])
	}
	if c := cmp.Or(t.Ready, t.Watch); c != nil {
		t.labelAddress(added, "check_address", c)
		if c.HTTPS {
			added["check_scheme"] = "https"
		}
		if c.StartInterval != "" {
			added["check_start_interval"] = string(c.StartInterval)
		}
	}
	if r := t.ImageReady; r != nil {
		added["image_check_kills"] = "false"
		added["image_check_interval"] = r.Interval.Value().String()
		added["image_check_timeout"] = r.Timeout.Value().String()
	}
	if len(t.Health) > 0 || t.Ready != nil || t.version.UsesImageHealthCheck() {
		added["check_details"], added["check_quiet"] = "true", "true"
	}
	return added
}

// labelAddress says where a check goes, unless that is the loopback address. In a network, both values mean the container's address, but agents
// of earlier releases know only the first. They take the second for loopback.
func (t task) labelAddress(labels map[string]string, key string, c *job.Check) {
	switch toClients := t.version.SendsToAddress(c); {
	case c.AtAddress, toClients && len(t.Networks) > 0:
		labels[key] = "task"
	case toClients:
		labels[key] = "advertised"
	}
}

// pairs converts a map's entries, in the order of their keys.
func pairs[T any](m map[string]string, convert func(key, value string) T) (list []T) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		list = append(list, convert(key, m[key]))
	}
	return list
}

func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

func (t task) command() *mesos.CommandInfo {
	env := t.environment()
	c := &mesos.CommandInfo{Shell: new(t.Command != ""), User: optional(t.User), Environment: &mesos.Environment{}}
	c.Value, c.Arguments = t.program()
	addSecret := func(name string, value *mesos.Secret) {
		delete(env, name)
		c.Environment.Variables = append(c.Environment.Variables,
			&mesos.Environment_Variable{Name: &name, Type: mesos.Environment_Variable_SECRET.Enum(), Secret: value})
	}
	for _, s := range t.Secrets {
		if s.Env != "" {
			addSecret(s.Env, t.secret(s))
		} else if s.Repository {
			variables, _ := job.RepositoryIn(t.version.Secrets, s.Name) // without them, restic says what it lacks
			for _, name := range slices.Sorted(maps.Keys(variables)) {
				if variables[name] != "" {
					addSecret(name, secretValue([]byte(variables[name])))
				}
			}
		}
	}
	c.Environment.Variables = append(c.Environment.Variables,
		pairs(env, func(k, v string) *mesos.Environment_Variable { return &mesos.Environment_Variable{Name: &k, Value: &v} })...)
	for _, f := range t.Fetch {
		c.Uris = append(c.Uris, &mesos.CommandInfo_URI{Value: &f.URI, OutputFile: optional(f.File), Extract: &f.Extract, Executable: &f.Executable, Cache: &f.Cache})
	}
	return c
}

// program returns the value and the arguments of the task's command. Without a value, the image's ENTRYPOINT gets the arguments.
func (t task) program() (value *string, arguments []string) {
	switch whole := slices.Concat(t.Entrypoint, t.Args); {
	case len(t.Entrypoint) > 0 && t.likeDocker(): // a parameter has the program
		return nil, whole[1:]
	case len(t.Entrypoint) > 0 && whole[0] == "":
		return &whole[1], whole[1:]
	case len(t.Entrypoint) > 0, len(t.Args) > 0 && t.Image == "":
		return &whole[0], whole
	}
	return optional(t.Command), t.Args
}

// addressEnv returns the variables with the instance's agent and ports.
func (t task) addressEnv() map[string]string {
	env := map[string]string{"HOST": t.instance.Host}
	var all []string
	for n, p := range t.instance.Ports {
		if n < len(t.Ports) {
			p.Number = cmp.Or(t.Ports[n].Listen, p.Number)
		}
		all = append(all, strconv.Itoa(p.Number))
		env["PORT"+strconv.Itoa(n)], env["PORT_"+strings.ToUpper(strings.ReplaceAll(p.Name, "-", "_"))] = all[n], all[n]
	}
	if len(all) > 0 {
		env["PORT"], env["PORTS"] = all[0], strings.Join(all, ",")
	}
	return env
}

func (t task) environment() map[string]string {
	i, address := t.instance, t.addressEnv()
	env := map[string]string{
		"MESOS_TASK_ID": i.ID, "MEZZO_JOB": i.Job, "MEZZO_VERSION": strconv.Itoa(i.Version), "MEZZO_INDEX": strconv.Itoa(i.Index),
		"MEZZO_VERSION_TIME": t.version.Time.UTC().Format(job.TimeFormat),
	}
	if !t.NoAddressEnv {
		maps.Copy(env, address)
	}
	for alias, name := range t.EnvAliases {
		env[alias] = cmp.Or(env[name], address[name])
	}
	for _, p := range t.version.Spec.Parameters {
		env[p.Name] = *cmp.Or(p.Default, new(""))
	}
	maps.Copy(env, t.Env)
	for _, id := range t.Identities {
		if id.Env != "" {
			env[id.Env] = tokenfile.Variable(id.Path)
		}
	}
	return env
}

func (t task) secret(s job.Secret) *mesos.Secret {
	if s.Plugin {
		return secretReference(s.Name, s.Key)
	}
	return secretValue(t.version.Secrets[s.Name])
}

func secretReference(name, key string) *mesos.Secret {
	return &mesos.Secret{Type: mesos.Secret_REFERENCE.Enum(), Reference: &mesos.Secret_Reference{Name: &name, Key: optional(key)}}
}

func secretValue(data []byte) *mesos.Secret {
	return &mesos.Secret{Type: mesos.Secret_VALUE.Enum(), Value: &mesos.Secret_Value{Data: data}}
}

// inner returns the number of a port inside the container.
func (t task) inner(name string) *uint32 {
	n := t.PortIndex(name)
	return new(uint32(cmp.Or(t.Ports[n].To, t.instance.Ports[n].Number)))
}

// target returns the port that a check connects to.
func (t task) target(c *job.Check) *uint32 {
	if c.Number != 0 {
		return new(uint32(c.Number))
	}
	return t.inner(c.Port)
}

// discovery describes the ports for tools that read the master's state. A private port has its number in the container.
func (t task) discovery() *mesos.DiscoveryInfo {
	if len(t.Ports) == 0 {
		return nil
	}
	d := &mesos.DiscoveryInfo{Visibility: mesos.DiscoveryInfo_FRAMEWORK.Enum(), Name: new(job.DNSName(t.instance.Job)), Ports: &mesos.Ports{}}
	for _, p := range t.instance.Ports {
		for protocol := range strings.SplitSeq(p.Protocol, ",") {
			port := &mesos.Port{Number: new(uint32(p.Number)), Name: &p.Name, Protocol: &protocol}
			if p.Private {
				port.Labels = labelsOf(map[string]string{"network-scope": "container"}) // as Marathon marks such ports
			}
			d.Ports.Ports = append(d.Ports.Ports, port)
		}
	}
	return d
}

func seconds(d job.Duration) *float64 { return new(d.Value().Seconds()) }

func (t task) healthCheck() *mesos.HealthCheck {
	if len(t.Health) == 0 {
		return nil
	}
	c := t.Health[0]
	h := &mesos.HealthCheck{
		DelaySeconds: new(0.0), IntervalSeconds: seconds(c.Interval), TimeoutSeconds: seconds(c.Timeout),
		GracePeriodSeconds: seconds(c.Grace), ConsecutiveFailures: new(uint32(c.Failures)),
	}
	var protocol *mesos.NetworkInfo_Protocol
	if c.IPv6 {
		protocol = mesos.NetworkInfo_IPv6.Enum()
	}
	switch {
	case c.IsCommand():
		h.Type, h.Command = mesos.HealthCheck_COMMAND.Enum(), checkCommand(&c)
	case c.Path != "":
		h.Type, h.Http = mesos.HealthCheck_HTTP.Enum(), &mesos.HealthCheck_HTTPCheckInfo{Scheme: new(scheme(c)), Port: t.target(&c), Path: &c.Path, Protocol: protocol}
	default:
		h.Type, h.Tcp = mesos.HealthCheck_TCP.Enum(), &mesos.HealthCheck_TCPCheckInfo{Port: t.target(&c), Protocol: protocol}
	}
	return h
}

func checkCommand(c *job.Check) *mesos.CommandInfo {
	if len(c.Args) > 0 {
		return &mesos.CommandInfo{Shell: new(false), Value: &c.Args[0], Arguments: c.Args}
	}
	return &mesos.CommandInfo{Value: &c.Command}
}

func scheme(c job.Check) string {
	if c.HTTPS {
		return "https"
	}
	return "http"
}

func (t task) readyCheck() *mesos.CheckInfo {
	c := cmp.Or(t.Ready, t.Watch)
	if c == nil {
		return nil
	}
	info := &mesos.CheckInfo{DelaySeconds: new(0.0), IntervalSeconds: seconds(c.Interval), TimeoutSeconds: seconds(c.Timeout)}
	switch {
	case c.IsCommand():
		info.Type, info.Command = mesos.CheckInfo_COMMAND.Enum(), &mesos.CheckInfo_Command{Command: checkCommand(c)}
	case c.Path != "":
		info.Type, info.Http = mesos.CheckInfo_HTTP.Enum(), &mesos.CheckInfo_Http{Port: t.target(c), Path: &c.Path}
	default:
		info.Type, info.Tcp = mesos.CheckInfo_TCP.Enum(), &mesos.CheckInfo_Tcp{Port: t.target(c)}
	}
	return info
}

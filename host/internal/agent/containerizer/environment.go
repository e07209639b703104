package containerizer

import (
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// DefaultPath is the PATH of a command if neither the task nor the site sets one.
const DefaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// AgentInfo is what a command's environment says about its agent.
type AgentInfo struct {
	// Endpoint is the agent's address, ip:port. If it's empty, the variables that contain it are left out.
	Endpoint string
	// RecoveryTimeout and SubscriptionBackoffMax are only set for frameworks that checkpoint.
	RecoveryTimeout        time.Duration
	SubscriptionBackoffMax time.Duration
	// Executor is executor_environment_variables, which the site sets for every container.
	Executor []Variable
	// Library is the path of libmesos.so, if it's installed. Commands in images can't see it.
	Library string
}

// Environment returns the whole environment of a container's command, as in Mesos: the site's variables, those of the image,
// those that describe the container, the isolators' and the task's. Later ones replace earlier ones. Nothing comes from the
// agent's own environment.
func Environment(agent AgentInfo, s Spec, image, isolators []string) []string {
	e := environment{index: map[string]int{}}
	if agent.Library != "" && s.Image == nil {
		e.set("MESOS_NATIVE_JAVA_LIBRARY", agent.Library)
	}
	for _, v := range agent.Executor {
		e.set(v.Name, v.Value)
	}
	for _, v := range image {
		name, value := cutVariable(v)
		e.set(name, value)
	}
	e.setMesos(agent, s)
	for _, v := range isolators {
		name, value := cutVariable(v)
		e.set(name, value)
	}
	for _, v := range s.Command.Environment {
		e.set(v.Name, v.Value)
	}
	if _, ok := e.index["PATH"]; !ok && runtime.GOOS != "windows" { // where images have theirs in the registry
		e.set("PATH", DefaultPath)
	}
	return e.list
}

// environment keeps variables in the order in which they were first set.
type environment struct {
	list  []string
	index map[string]int
}

func (e *environment) set(name, value string) {
	if name == "" {
		return
	}
	name, value = cutVariable(name + "=" + value) // as programs read it: the name "A=b" must not make a second A
	key := variableKey(name)
	if i, ok := e.index[key]; ok {
		e.list[i] = name + "=" + value
		return
	}
	e.index[key] = len(e.list)
	e.list = append(e.list, name+"="+value)
}

// variableKey is the same for all spellings of a variable's name.
func variableKey(name string) string {
	if runtime.GOOS == "windows" {
		return strings.ToUpper(name)
	}
	return name
}

// addFolder adds a folder to the end of a variable like PATH, unless it's already in it.
func (e *environment) addFolder(name, folder string) {
	const separator = string(os.PathListSeparator)
	var list string
	if i, ok := e.index[variableKey(name)]; ok {
		_, list = cutVariable(e.list[i])
	}
	switch {
	case folder == "": // it would mean the working directory
	case list == "":
		e.set(name, folder)
	case !strings.Contains(separator+list+separator, separator+folder+separator):
		e.set(name, list+separator+folder)
	}
}

func (e *environment) setMesos(agent AgentInfo, s Spec) {
	e.set("MESOS_FRAMEWORK_ID", s.Framework)
	e.set("MESOS_EXECUTOR_ID", s.Executor)
	e.set("MESOS_SLAVE_ID", s.Agent)
	if agent.Endpoint != "" {
		e.set("MESOS_SLAVE_PID", "slave(1)@"+agent.Endpoint)
		e.set("MESOS_AGENT_ENDPOINT", agent.Endpoint)
	}
	if s.Socket != "" {
		e.set("MESOS_DOMAIN_SOCKET", s.Socket)
	}
	e.set("MESOS_DIRECTORY", s.Sandbox)
	e.set("MESOS_SANDBOX", s.Sandbox)
	e.set("MESOS_CHECKPOINT", bit(s.Checkpoint))
	e.set("MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD", duration(s.ShutdownGrace))
	e.set("MESOS_HTTP_COMMAND_EXECUTOR", "0")
	e.set("LIBPROCESS_PORT", "0")
	if s.Image != nil && s.Image.LikeDocker {
		e.set("MESOS_CONTAINER_NAME", "mesos-"+s.ID)
		e.set("MESOS_ALLOCATION_ROLE", s.Role)
	}
	if s.Checkpoint {
		e.set("MESOS_RECOVERY_TIMEOUT", duration(agent.RecoveryTimeout))
		e.set("MESOS_SUBSCRIPTION_BACKOFF_MAX", duration(agent.SubscriptionBackoffMax))
	}
}

func bit(b bool) string {
	if b {
		return "1"
	}
	return "0"
}

// duration formats a duration as Mesos does: in the largest unit that gives a number of at least one.
func duration(d time.Duration) string {
	units := []struct {
		name string
		size time.Duration
	}{
		{"weeks", 7 * 24 * time.Hour},
		{"days", 24 * time.Hour},
		{"hrs", time.Hour},
		{"mins", time.Minute},
		{"secs", time.Second},
		{"ms", time.Millisecond},
		{"us", time.Microsecond},
	}
	for _, u := range units {
		if d >= u.size {
			return strconv.FormatFloat(float64(d)/float64(u.size), 'g', -1, 64) + u.name
		}
	}
	return strconv.FormatInt(int64(d), 10) + "ns"
}

func cutVariable(v string) (name, value string) {
	for i := range len(v) {
		if v[i] == '=' {
			return v[:i], v[i+1:]
		}
	}
	return v, ""
}

// WithVariables returns an environment with more variables, which replace those of the same name.
func WithVariables(list []string, more []Variable) []string {
	e := environment{index: map[string]int{}}
	for _, v := range list {
		e.set(cutVariable(v))
	}
	for _, v := range more {
		e.set(v.Name, v.Value)
	}
	return e.list
}

// WithFolders returns an environment whose search paths have more folders, each given as name=folder.
func WithFolders(list, folders []string) []string {
	if len(folders) == 0 {
		return list
	}
	e := environment{index: map[string]int{}}
	for _, v := range list {
		e.set(cutVariable(v))
	}
	for _, f := range folders {
		e.addFolder(cutVariable(f))
	}
	return e.list
}

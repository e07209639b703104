package compose

import (
	"maps"
	"reflect"
	"slices"
	"strings"
)

// take returns a field's value and clears the field, so that warnOfLeftovers doesn't report it as unused.
func take[T any](field *T) T {
	var zero T
	value := *field
	*field = zero
	return value
}

func sortedKeys[M ~map[string]V, V any](m M) []string { return slices.Sorted(maps.Keys(m)) }

const (
	oneNetwork   = `all services are on the network "cluster", which chooses their addresses`
	agentsDNS    = "the agent's network configuration sets up DNS"
	agentsKernel = "the agent's settings decide that"
	inSandbox    = "the output is in the sandbox; see `mezzo logs`"
	setCPUs      = "use cpus, or deploy.resources"
	noHooks      = "put the command into the entrypoint, or into a service of its own"
)

// reasons explains why a key has no effect, or what to do instead. It's indexed by the last part of the key.
var reasons = map[string]string{
	"attach": inSandbox, "logging": inSandbox, "log_driver": inSandbox, "log_opt": inSandbox,
	"blkio_config": agentsKernel, "cgroup_parent": agentsKernel, "mem_swappiness": agentsKernel, "oom_kill_disable": agentsKernel,
	"oom_score_adj": agentsKernel, "storage_opt": agentsKernel, "userns_mode": "your team's rights decide that",
	"cpu_count": setCPUs, "cpu_percent": setCPUs, "cpu_rt_period": setCPUs, "cpu_rt_runtime": setCPUs, "cpuset": setCPUs,
	"dns": agentsDNS, "dns_opt": agentsDNS, "dns_search": agentsDNS, "domainname": agentsDNS,
	"ipam": oneNetwork, "ipv4_address": oneNetwork, "ipv6_address": oneNetwork, "link_local_ips": oneNetwork, "mac_address": oneNetwork,
	"enable_ipv6": oneNetwork,
	"post_start":  noHooks, "pre_stop": noHooks,
	extensionKey:      "put it directly below the service that it's for",
	"develop":         "run the file again to send changes",
	"device_ids":      "the agent chooses which GPUs a task gets",
	"expose":          "services on one network reach all of each other's ports",
	"retries":         "an instance is ready exactly while its check passes",
	"external_links":  "use the other job's name in DNS",
	"gid":             "the file belongs to the task's user",
	"uid":             "the file belongs to the task's user",
	"platform":        "each agent pulls the image for its own platform",
	"rollback_config": "a rollback follows update_config",
	"stdin_open":      "use `mezzo exec` to work in the container",
	"sysctls":         "the CNI plugin tuning sets them in the agent's network configuration",
}

// sections are the keys that are only partly translated. Warnings name their unused subkeys instead of the whole key.
var sections = []string{
	"bind", "configs", "depends_on", "deploy", "devices", "gpus", "healthcheck", "limits", "networks", "placement", "ports", "preferences",
	"reservations", "resources", "restart_policy", "secrets", "tmpfs", "update_config", "volume", "volumes",
}

// warnOfLeftovers warns about each field of a compose-go struct that the translation hasn't removed with take.
func (r *report) warnOfLeftovers(k key, model any) { r.walk(k, reflect.ValueOf(model)) }

func (r *report) walk(k key, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			r.walk(k, v.Elem())
		}
	case reflect.Map:
		names := v.MapKeys()
		slices.SortFunc(names, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
		for _, name := range names {
			r.walk(k.with(name.String()), v.MapIndex(name))
		}
	case reflect.Slice:
		for n := range v.Len() {
			r.walk(k.with(""), v.Index(n))
		}
	case reflect.Struct:
		r.walkFields(k, v)
	default:
		r.noEffect(k)
	}
}

func (r *report) walkFields(k key, v reflect.Value) {
	for n := range v.NumField() {
		field, value := v.Type().Field(n), v.Field(n)
		name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		switch {
		case field.Anonymous:
			r.walkFields(k, value)
		case !field.IsExported() || name == "-" || isUnset(value):
		case name == "#extensions": // the other x-* keys are for other tools
			if isService := len(k) == 2 && k[0] == "services"; !isService && value.MapIndex(reflect.ValueOf(extensionKey)).IsValid() {
				r.noEffect(k.with(extensionKey))
			}
		case slices.Contains(sections, name):
			r.walk(k.with(name), value)
		default:
			r.noEffect(k.with(name))
		}
	}
}

func isUnset(v reflect.Value) bool {
	return v.IsZero() || (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0
}

func (r *report) noEffect(k key) {
	// Notes with the same format string are merged. The format includes the key's last part, so that different keys aren't merged.
	last := k[len(k)-1]
	format := "%s" + strings.ReplaceAll(last, "%", "%%") + " has no effect"
	if reason := reasons[last]; reason != "" {
		format += ": " + reason
	}
	r.warn(k, format, strings.TrimSuffix(k[min(2, len(k)-1):].String(), last))
}

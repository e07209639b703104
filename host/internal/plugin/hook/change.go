package hook

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	contract "github.com/mezzo-cluster/mezzo/sdk/hook"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	hookv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/hook/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func labelMap(labels *mesos.Labels) map[string]string {
	out := map[string]string{}
	for _, l := range labels.GetLabels() {
		out[l.GetKey()] = l.GetValue()
	}
	return out
}

// changeLabels applies changes. Other labels keep their order, also if they have the same key.
func changeLabels(labels *mesos.Labels, c contract.LabelChanges) *mesos.Labels {
	if len(c.Set)+len(c.Remove) == 0 {
		return labels
	}
	dropLabels(labels, c)
	list := labels.GetLabels()
	for _, key := range slices.Sorted(maps.Keys(c.Set)) {
		list = append(list, &mesos.Label{Key: &key, Value: new(c.Set[key])})
	}
	return &mesos.Labels{Labels: list}
}

// dropLabels removes the labels that the changes set or remove. labels may be nil.
func dropLabels(labels *mesos.Labels, c contract.LabelChanges) {
	if labels == nil {
		return
	}
	labels.Labels = slices.DeleteFunc(labels.Labels, func(l *mesos.Label) bool {
		_, set := c.Set[l.GetKey()]
		return set || slices.Contains(c.Remove, l.GetKey())
	})
}

// changeMap returns a changed copy.
func changeMap(labels map[string]string, c contract.LabelChanges) map[string]string {
	out := map[string]string{}
	maps.Copy(out, labels)
	for _, key := range c.Remove {
		delete(out, key)
	}
	maps.Copy(out, c.Set)
	return out
}

// setVariables returns a changed copy.
func setVariables(all []containerizer.Variable, set map[string]string) []containerizer.Variable {
	all = slices.DeleteFunc(slices.Clone(all), func(v containerizer.Variable) bool {
		_, replaced := set[v.Name]
		return replaced
	})
	for _, name := range slices.Sorted(maps.Keys(set)) {
		all = append(all, containerizer.Variable{Name: name, Value: set[name]})
	}
	return all
}

func setAddresses(s *mesos.TaskStatus, addresses []string) {
	if len(addresses) == 0 {
		return
	}
	network := &mesos.NetworkInfo{}
	for _, ip := range addresses {
		protocol := mesos.NetworkInfo_IPv4
		if strings.Contains(ip, ":") {
			protocol = mesos.NetworkInfo_IPv6
		}
		network.IpAddresses = append(network.IpAddresses, &mesos.NetworkInfo_IPAddress{Protocol: &protocol, IpAddress: &ip})
	}
	s.ContainerStatus = cmp.Or(s.GetContainerStatus(), &mesos.ContainerStatus{})
	s.ContainerStatus.NetworkInfos = []*mesos.NetworkInfo{network}
}

// Replace returns old, with changes in place of the resources that have the same names.
func Replace(old, changes resource.Resources) (resource.Resources, error) {
	return old.Filter(func(r resource.Resource) bool { return !has(changes, r.Name) }).Add(changes)
}

func has(all resource.Resources, name string) bool {
	return !all.Filter(func(r resource.Resource) bool { return r.Name == name }).IsEmpty()
}

func describeContainer(s *containerizer.Spec) *hookv1.DecorateContainerRequest {
	r := &hookv1.DecorateContainerRequest{
		Container: s.ID, Framework: s.Framework, Principal: s.Principal, Role: s.Role, Executor: s.Executor, Task: s.Task,
		Labels: s.Labels, Environment: map[string]string{}, Sandbox: s.Sandbox,
	}
	for _, v := range s.Command.Environment {
		if !v.Secret {
			r.Environment[v.Name] = v.Value
		}
	}
	if s.Image != nil {
		r.Image = s.Image.Name
	}
	return r
}

package inventory

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"runtime"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/sys/memsize"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// The memory and disk of an agent, in MB, if they can't be read from the machine.
const (
	unknownMem  = 1024
	unknownDisk = 10240
	// DefaultPorts are offered if the configuration has none.
	DefaultPorts = "[31000-32000]"
)

// agentResources returns the resources in the configuration and those that isolators contribute. If cpus, mem, disk or
// ports isn't among them, it adds what the machine has.
func agentResources(configured, role, workDir string, isolators []*agentIsolator) (resource.Resources, error) {
	given, err := resource.Parse(configured, role)
	if err != nil {
		return resource.Resources{}, fmt.Errorf("resources: %w", err)
	}
	named := map[string]string{}
	for _, name := range configuredNames(configured) {
		named[name] = "the agent's configuration (resources)"
	}
	found := []struct{ name, value string }{
		{"cpus", fmt.Sprint(runtime.NumCPU())},
		{"mem", fmt.Sprint(spare(megabytes(uint64(memsize.Machine())), 1024, 2048, unknownMem))},
		{"disk", fmt.Sprint(spare(totalDisk(workDir), 5120, 10240, unknownDisk))},
		{"ports", DefaultPorts},
	}
	total, err := withContributed(given, role, isolators, named)
	if err != nil {
		return resource.Resources{}, err
	}
	for _, f := range found {
		if named[f.name] != "" {
			continue
		}
		more, err := resource.Parse(f.name+":"+f.value, role)
		if err != nil {
			return resource.Resources{}, fmt.Errorf("read the machine's resources: %w", err)
		}
		if total, err = total.Add(more); err != nil {
			return resource.Resources{}, fmt.Errorf("resources: %w", err)
		}
	}
	return total, nil
}

// configuredNames returns the names in the setting resources, which must be valid. It includes those without any
// amount, because disk:0 means that the agent should offer no disk.
func configuredNames(resources string) []string {
	var list []struct{ Name string }
	if json.Unmarshal([]byte(resources), &list) != nil {
		for entry := range strings.SplitSeq(resources, ";") {
			head, _, _ := strings.Cut(entry, ":")
			name, _, _ := strings.Cut(head, "(")
			list = append(list, struct{ Name string }{strings.TrimSpace(name)})
		}
	}
	var names []string
	for _, r := range list {
		names = append(names, r.Name)
	}
	return names
}

// withContributed adds the resources that isolators contribute, with the agent's default role. named has the source of
// each resource, for errors.
func withContributed(total resource.Resources, role string, isolators []*agentIsolator, named map[string]string) (resource.Resources, error) {
	for _, i := range isolators {
		by := fmt.Sprintf("isolator %q", i.name)
		for r := range i.Contributes.All() {
			if other := named[r.Name]; other != "" && other != by {
				return resource.Resources{}, fmt.Errorf("%s contributes %s, but %s has it, too: remove one of them", by, r.Name, other)
			}
			named[r.Name] = by
		}
		more := i.works()
		var err error
		if role != "" && role != "*" {
			if more, err = more.PushReservation(resource.Reservation{Type: resource.Static, Role: role}); err != nil {
				return resource.Resources{}, fmt.Errorf("%s: %w", by, err)
			}
		}
		if total, err = total.Add(more); err != nil {
			return resource.Resources{}, fmt.Errorf("%s: %w", by, err)
		}
	}
	return total, nil
}

// ignoringFound returns an agent's resources for comparison with those it had before. For resources that are read from
// the machine, and for those that isolators still contribute, it returns the previous amount: some may have failed.
func ignoringFound(had, has resource.Resources, configured string, isolators []*agentIsolator) ([]*mesos.Resource, error) {
	found := map[string]bool{"cpus": true, "mem": true, "disk": true, "ports": true}
	for _, name := range configuredNames(configured) {
		delete(found, name)
	}
	for _, i := range isolators {
		for r := range i.Contributes.All() {
			found[r.Name] = i.same
		}
	}
	kept := had.Filter(func(r resource.Resource) bool { return found[r.Name] })
	all, err := kept.Add(has.Filter(func(r resource.Resource) bool { return !found[r.Name] }))
	if err != nil {
		return nil, fmt.Errorf("compare the agent's resources: %w", err)
	}
	return wire.ToMesos(all, wire.Format{RefinedReservations: true}), nil
}

// spare returns how much of a machine's memory or disk, in MB, is for tasks: all except a reserve, or half on small
// machines. See https://mesos.apache.org/documentation/latest/attributes-resources/.
func spare(total, reserve, small, unknown uint64) uint64 {
	switch {
	case total == 0:
		return unknown
	case total < small:
		return total / 2
	}
	return total - reserve
}

// megabytes converts bytes, rounding down.
func megabytes(bytes uint64) uint64 { return min(bytes>>20, math.MaxInt64/1000) }

// Hostname returns the configured host name, or if it is empty, that of the machine.
func Hostname(configured string) (string, error) {
	if configured != "" {
		return configured, nil
	}
	name, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("find this machine's host name: %w; set hostname", err)
	}
	return name, nil
}

package teamfile

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// groupPrefix marks an entry in a list of principals as a group.
const groupPrefix = "group:"

// checkValue returns the problems of a key's value. value must be a pointer.
func checkValue(key string, value any) []error {
	var problems []error
	switch v := value.(type) {
	case *string:
		if key != "default_network" || *v != "" {
			problems = append(problems, checkItem(key, *v))
		}
	case *[]string:
		for _, item := range *v {
			problems = append(problems, checkItem(key, item))
		}
	case *map[string]float64:
		for _, name := range slices.Sorted(maps.Keys(*v)) {
			known, amount := slices.Contains([]string{"cpus", "gpus", "mem", "disk"}, name), (*v)[name]
			problems = append(problems, require(known, "%q must be cpus, gpus, mem or disk", name))
			problems = append(problems, require(amount >= 0 && amount <= 1e12, "%s must be between 0 and 1e12", name))
		}
	case *map[string][]string:
		for _, deployer := range slices.Sorted(maps.Keys(*v)) {
			problems = append(problems, checkItem(key, deployer), checkJobPatterns(deployer, (*v)[deployer]))
		}
	}
	return slices.DeleteFunc(problems, func(err error) bool { return err == nil })
}

// checkJobPatterns checks that a deployer has job name patterns, and that the default policies support them.
func checkJobPatterns(deployer string, patterns []string) error {
	if len(patterns) == 0 {
		return fmt.Errorf(`%q has no jobs; list their names, or "*" for all`, deployer)
	}
	for _, pattern := range patterns {
		if pattern == "" || strings.ContainsAny(strings.TrimSuffix(pattern, "*"), "*?[]{} ") {
			return fmt.Errorf(`%q must be a job's name, or the beginning of a name followed by *, such as "shop-*"`, pattern)
		}
	}
	return nil
}

// checkItem validates one string for the given key. The string is either the key's whole value or an item in a list.
func checkItem(key, item string) error {
	if item == "" || item == groupPrefix || item != strings.TrimSpace(item) || strings.ContainsFunc(item, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return fmt.Errorf("%q is empty, has spaces around it, or has an unprintable character", item)
	}
	switch key {
	case "admins":
		return require(!strings.HasPrefix(item, groupPrefix), "list the group of %q in admin_groups", item)
	case "admin_groups", "viewer_groups":
		return require(!strings.HasPrefix(item, groupPrefix), "write %q without "+groupPrefix, item)
	case "role", "roles", "volume_roles":
		return resource.ValidateRole(item)
	case "user", "users":
		if item == "root" {
			return errors.New("only administrators may run tasks as the machine's root; images can be root in their containers without this")
		}
	case "volumes":
		return require(strings.Index(item, "/") > 0, `%q must be a driver and the beginning of a name, such as "local/web_"`, item)
	case "volume_options":
		return require(strings.Index(item, "=") > 0, "%q must be KEY=VALUE", item)
	case "host_paths":
		return require(path.IsAbs(item) && path.Clean(item) == item || strings.Contains(item, `:\`), "%q must be an absolute path without a slash at its end", item)
	case "limits":
		return require(item == "cpus" || item == "mem", "%q must be cpus or mem", item)
	case "workspace_idle":
		idle, err := time.ParseDuration(item)
		return require(err == nil && idle >= 0, `%q must be a duration, such as "90m" or "8h", or "0s" for no limit`, item)
	case "route_ports":
		return checkRoutePorts(item)
	case "capabilities":
		return checkCapability(item)
	}
	return nil
}

func require(ok bool, format, item string) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, item)
}

func checkCapability(item string) error {
	var known []string
	for _, name := range slices.Sorted(maps.Keys(mesos.CapabilityInfo_Capability_value)) {
		known = append(known, "CAP_"+name)
	}
	if slices.Contains(known, item) {
		return nil
	}
	return fmt.Errorf("unknown capability %q%s", item, display.Suggest("CAP_"+strings.TrimPrefix(strings.ToUpper(item), "CAP_"), known))
}

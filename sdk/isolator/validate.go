package isolator

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"
)

// Bounds of a plan.
const (
	maxEntries = 1000    // of each list
	maxText    = 4 << 10 // bytes of each path
)

// Validate returns an error if every agent would reject the plan. Problems that depend on the machine, such as a mount source
// that doesn't exist, make the launch fail later.
func (p Plan) Validate() error {
	lists := []struct {
		name string
		size int
	}{
		{"Env", len(p.Env)}, {"Mounts", len(p.Mounts)}, {"Devices", len(p.Devices)}, {"Namespaces", len(p.Namespaces)},
		{"Rlimits", len(p.Rlimits)}, {"Hooks", len(p.Hooks)}, {"CgroupPaths", len(p.CgroupPaths)}, {"RootFS", len(p.RootFS)},
		{"AdditionalGIDs", len(p.AdditionalGIDs)}, {"Networks", len(p.Networks)}, {"SearchPaths", len(p.SearchPaths)},
	}
	for _, l := range lists {
		if l.size > maxEntries {
			return fmt.Errorf("%s has %d entries, more than %d", l.name, l.size, maxEntries)
		}
	}
	for _, check := range []func(Plan) error{
		checkEnv, checkMounts, checkDevices, checkNamespaces, checkRlimits, checkHooks, checkCgroups, checkNetworks,
	} {
		if err := check(p); err != nil {
			return err
		}
	}
	return nil
}

func checkEnv(p Plan) error {
	for _, e := range slices.Concat(p.Env, p.SearchPaths) {
		name, _, ok := strings.Cut(e, "=")
		if !ok || name == "" || strings.ContainsRune(e, 0) {
			return fmt.Errorf("environment entry %.80q isn't name=value", e)
		}
	}
	return nil
}

func checkMounts(p Plan) error {
	for _, m := range slices.Concat(p.RootFS, p.Mounts) {
		if err := absolute("the mount's destination", m.Destination); err != nil {
			return err
		}
		bind := m.Type == "bind" || slices.Contains(m.Options, "bind") || slices.Contains(m.Options, "rbind")
		if bind {
			if err := absolute("the source of the mount at "+m.Destination, m.Source); err != nil {
				return err
			}
		}
		if len(m.Options) > maxEntries {
			return fmt.Errorf("the mount at %s has %d options, more than %d", m.Destination, len(m.Options), maxEntries)
		}
	}
	if len(p.RootFS) > 0 && p.RootFS[0].Destination != "/" {
		return fmt.Errorf("the first mount of the root filesystem is at %s, want /", p.RootFS[0].Destination)
	}
	return nil
}

func checkDevices(p Plan) error {
	for _, d := range p.Devices {
		if err := absolute("the device's path", d.Path); err != nil {
			return err
		}
		if !strings.Contains("cbup", d.Type) || len(d.Type) != 1 {
			return fmt.Errorf("device %s has the type %.20q, want c, b, u or p", d.Path, d.Type)
		}
		if strings.Trim(d.Access, "rwm") != "" {
			return fmt.Errorf("device %s has the access %.20q, want letters of rwm", d.Path, d.Access)
		}
	}
	return nil
}

var namespaceTypes = []NamespaceType{
	PIDNamespace, NetworkNamespace, MountNamespace, IPCNamespace, UTSNamespace, UserNamespace, CgroupNamespace, TimeNamespace,
}

func checkNamespaces(p Plan) error {
	var seen []NamespaceType
	for _, n := range p.Namespaces {
		if !slices.Contains(namespaceTypes, n.Type) {
			return fmt.Errorf("unknown namespace %.20q, want one of %v", n.Type, namespaceTypes)
		}
		if slices.Contains(seen, n.Type) {
			return fmt.Errorf("namespace %s is listed twice", n.Type)
		}
		seen = append(seen, n.Type)
		if n.Path != "" {
			if err := absolute("the path of the "+string(n.Type)+" namespace", n.Path); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkRlimits(p Plan) error {
	for _, l := range p.Rlimits {
		if !strings.HasPrefix(l.Type, "RLIMIT_") {
			return fmt.Errorf("unknown limit %.40q, want a name such as RLIMIT_NOFILE", l.Type)
		}
		if l.Soft > l.Hard {
			return fmt.Errorf("limit %.40s has the soft value %d, which is above the hard value %d", l.Type, l.Soft, l.Hard)
		}
	}
	return nil
}

func checkHooks(p Plan) error {
	for _, h := range p.Hooks {
		if h.Type != CreateContainer && h.Type != StartContainer {
			return fmt.Errorf("hook %.80q has the type %.40q, want %s or %s", h.Path, h.Type, CreateContainer, StartContainer)
		}
		if err := absolute("the hook's path", h.Path); err != nil {
			return err
		}
	}
	return nil
}

// checkCgroups rejects paths outside the cgroup file system, because the agent writes a process ID to a file in them.
func checkCgroups(p Plan) error {
	for _, c := range p.CgroupPaths {
		if err := absolute("the cgroup's path", c); err != nil {
			return err
		}
		if !strings.HasPrefix(c, "/sys/fs/cgroup/") {
			return fmt.Errorf("cgroup %.200q isn't below /sys/fs/cgroup", c)
		}
	}
	return nil
}

func checkNetworks(p Plan) error {
	for _, n := range p.Networks {
		for _, a := range n.Addresses {
			if _, err := netip.ParseAddr(a); err != nil {
				return fmt.Errorf("the container's address in network %.80q is %.80q, which isn't an IP address", n.Network, a)
			}
		}
	}
	return nil
}

// absolute returns an error unless file is an absolute path without dots and empty elements, on Linux or Windows.
func absolute(what, file string) error {
	clean := path.IsAbs(file) && path.Clean(file) == file || cleanWindows(file)
	if !clean || len(file) > maxText || strings.ContainsRune(file, 0) {
		return fmt.Errorf("%s %.200q isn't a clean absolute path", what, file)
	}
	return nil
}

// cleanWindows reports whether a path is a clean absolute path of Windows: C:\data, \\server\share or \\.\pipe\name.
func cleanWindows(file string) bool {
	rest, local := file, false
	if len(file) >= 3 && file[1] == ':' && file[2] == '\\' {
		letter := file[0] | 0x20
		rest, local = file[3:], letter >= 'a' && letter <= 'z'
	}
	if !local {
		var unc bool
		if rest, unc = strings.CutPrefix(file, `\\`); !unc {
			return false
		}
		rest = strings.TrimPrefix(strings.TrimPrefix(rest, `.\`), `?\`)
	}
	if rest == "" {
		return local // the root of a drive
	}
	for element := range strings.SplitSeq(rest, `\`) {
		if element == "" || element == "." || element == ".." || strings.Contains(element, "/") {
			return false
		}
	}
	return true
}

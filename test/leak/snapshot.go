//go:build linux

package leak

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Snapshot is the set of things on the machine at one moment. Each is described by a line such as `cgroup
// /sys/fs/cgroup/cpu/mezzo/1f`. Zombies count as processes.
type Snapshot map[string]bool

// Places tells Take where to look for files and cgroups.
type Places struct {
	// Folders are searched recursively. The folders themselves don't count.
	Folders []string
	// Cgroup is the name of the cgroup to search below the root of each hierarchy.
	Cgroup string
	// Network includes interfaces and firewall rules. Use it only with OwnNetwork.
	Network bool
}

// Take takes a snapshot of the machine. It includes all processes in this PID namespace.
func Take(p Places) (Snapshot, error) {
	s := Snapshot{}
	var errs []error
	for _, step := range []func(Places, Snapshot) error{processes, mounts, cgroups, namespaces, files, network} {
		errs = append(errs, step(p, s))
	}
	return s, errors.Join(errs...)
}

// Leaked returns what exists now but not in the snapshot, sorted. The contents of a new folder aren't listed. Leaked
// waits up to wait for things to disappear.
func (s Snapshot) Leaked(p Places, wait time.Duration) ([]string, error) {
	for end := time.Now().Add(wait); ; time.Sleep(50 * time.Millisecond) {
		now, err := Take(p)
		if err != nil {
			return nil, err
		}
		var left []string
		for thing := range now {
			if !s[thing] && (s[filepath.Dir(thing)] || !now[filepath.Dir(thing)]) {
				left = append(left, thing)
			}
		}
		if len(left) == 0 || time.Now().After(end) {
			slices.Sort(left)
			return left, nil
		}
	}
}

func processes(_ Places, s Snapshot) error {
	descendants, err := Descendants(1)
	for _, d := range descendants {
		s[d.identity()] = true
	}
	return err
}

func mounts(_ Places, s Snapshot) error {
	entries, err := mountTable()
	for _, m := range entries {
		s[fmt.Sprintf("mount %s (%s, id %s)", m.point, m.kind, m.id)] = true
	}
	return err
}

func cgroups(p Places, s Snapshot) error {
	all, err := hierarchies()
	if err != nil {
		return err
	}
	for _, m := range all {
		if err := walk(filepath.Join(m.point, p.Cgroup), "cgroup ", fs.FileMode.IsDir, s); err != nil {
			return err
		}
	}
	return nil
}

// namespaces finds the network namespaces of all processes. Namespaces with a name are also files in /run/netns.
func namespaces(_ Places, s Snapshot) error {
	all, err := filepath.Glob("/proc/[0-9]*/ns/net")
	if err != nil {
		return err
	}
	for _, path := range all {
		if ns, err := os.Readlink(path); err == nil {
			s["network namespace "+ns] = true
		}
	}
	return nil
}

func files(p Places, s Snapshot) error {
	for _, dir := range p.Folders {
		if err := walk(dir, "file ", nil, s); err != nil {
			return err
		}
	}
	return nil
}

// walk adds everything below a folder. The folder may not exist, and files may disappear in the meantime.
func walk(root, what string, want func(fs.FileMode) bool, s Snapshot) error {
	return filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case path != root && (want == nil || want(d.Type())):
			s[what+path] = true
		}
		return nil
	})
}

// mount is a mount. The options are those of the file system, without "rw".
type mount struct{ id, point, kind, options string }

// hierarchies returns the mounts of cgroups: one with version 2, several with version 1.
func hierarchies() ([]mount, error) {
	all, err := mountTable()
	return slices.DeleteFunc(all, func(m mount) bool { return m.kind != "cgroup" && m.kind != "cgroup2" }), err
}

// mountTable returns this process's mounts, as in proc(5).
func mountTable() ([]mount, error) {
	f, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var out []mount
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		first, second, ok := strings.Cut(lines.Text(), " - ")
		left, right := strings.Fields(first), strings.Fields(second)
		const point = 4
		if !ok || len(left) <= point || len(right) == 0 {
			return nil, fmt.Errorf("read mounts: %q is not a line of mountinfo", lines.Text())
		}
		options := ""
		if len(right) > 2 {
			options = strings.TrimPrefix(strings.TrimPrefix(right[2], "rw"), ",")
		}
		out = append(out, mount{id: left[0], point: left[point], kind: right[0], options: options})
	}
	return out, lines.Err()
}

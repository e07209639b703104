//go:build linux

package workloads

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// situation is a scenario, and who runs it.
type situation struct {
	scenario
	team bool
}

// difference is an intended difference from Docker.
type difference struct {
	// name is the first column of its row in docs/docker.md.
	name string
	// apply changes want from Docker's results to the results expected from Mezzo. It copies from got only values that can't be predicted.
	apply func(s situation, want, got facts)
}

// set changes a fact, if the scenario has it.
func (f facts) set(name, value string) {
	if _, ok := f[name]; ok {
		f[name] = value
	}
}

// drop removes a capability from all sets.
func (f facts) drop(capability int) {
	for _, name := range []string{"CapBnd", "CapEff", "CapPrm", "file capability"} {
		if set, err := strconv.ParseUint(f[name], 16, 64); err == nil {
			f[name] = fmt.Sprintf("%016x", set&^(1<<capability))
		}
	}
}

var differences = []difference{
	{"more variables", func(_ situation, want, got facts) {
		for name, value := range got {
			if strings.HasPrefix(name, "env MESOS_") || name == "env LIBPROCESS_PORT" {
				want[name] = value
			}
		}
	}},
	{"working directory", func(s situation, want, _ facts) {
		if s.command != nil && s.config.WorkingDir == "" {
			want.set("working directory", "/mnt/mesos/sandbox")
		}
	}},
	{"process 1", func(_ situation, want, _ facts) { want.set("is process 1", "no") }},
	{"`/dev/shm`", func(_ situation, want, got facts) {
		if size, ok := strings.CutPrefix(got["/dev/shm"], "1777 tmpfs "); ok {
			if kb, _ := strconv.Atoi(size); kb >= 256<<10 { // the task's memory is the limit
				want.set("/dev/shm", got["/dev/shm"])
			}
		}
	}},
	{"`fsync`", func(_ situation, want, _ facts) { want.set("fsync waits for the disk", "no") }},
	{"`/etc/hosts`", func(_ situation, want, _ facts) { want.set("write to /etc/hosts", "no") }},
	{"`/dev/mqueue` and `/etc/mtab`", func(_ situation, want, _ facts) {
		want.set("/dev", strings.Replace(want["/dev"], " mqueue", "", 1))
		want.set("read /etc/mtab", "no")
	}},
	{"`NET_RAW` and `MKNOD`", func(s situation, want, _ facts) {
		if !s.team {
			return
		}
		want.drop(unix.CAP_MKNOD)
		want.set("create a device", "no")
		want.set("open a raw socket", "no")
		if strings.HasPrefix(want["Uid"], "0 ") { // non-root users keep NET_RAW in the bounding set, only so that a setcap ping can start
			want.drop(unix.CAP_NET_RAW)
			want.set("ping with a file capability", "no")
		}
	}},
	{"the agent's network", func(s situation, want, _ facts) {
		if s.team && s.agentNetwork {
			want.set("ping", "no")
			want.set("ping with a file capability", "no")
			want.set("listen on port 80", "no")
		}
	}},
	{"a team's own users", func(s situation, want, _ facts) {
		if s.team && s.user == "nobody" {
			want.drop(unix.CAP_NET_RAW)
			want.set("NoNewPrivs", "1")
			want.set("setuid program", "65534")
			want.set("file capability", fmt.Sprintf("%016x", 0))
			want.set("ping with a file capability", "no")
		}
	}},
}

func TestDocsListTheDifferences(t *testing.T) {
	_, section, _ := strings.Cut(read(t, filepath.Join(cluster.Suite.Root, "docs", "docker.md")), "\n## What a process sees differently\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var listed, want []string
	for line := range strings.Lines(section) {
		if row, ok := strings.CutPrefix(line, "| "); ok {
			name, _, _ := strings.Cut(row, " |")
			listed = append(listed, name)
		}
	}
	for _, d := range differences {
		want = append(want, d.name)
	}
	if want = append([]string{"difference", "---"}, want...); !slices.Equal(listed, want) {
		t.Errorf("docs/docker.md has the rows %q, want %q", listed, want)
	}
}

//go:build linux

package linux_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cgroups/cgroups"
)

// launch starts containers all at once, and returns the first process of the last.
func (r *rig) launch(specs ...containerizer.Spec) (pid int) {
	r.t.Helper()
	for _, s := range specs {
		if err := r.c.Launch(r.t.Context(), s); err != nil {
			r.t.Fatal(err)
		}
	}
	for _, s := range specs {
		pid = want[containerizer.Started](r, s.ID).Pid
	}
	return pid
}

// group returns a container without a command.
func (r *rig) group(id string) containerizer.Spec {
	s := r.confined(id, "", 500, 64000)
	s.Command, s.Idle, s.CommandTask = containerizer.Command{}, true, false
	return s
}

func (r *rig) nested(parent, id, command string) containerizer.Spec {
	s := r.confined(id, command, 100, 32000)
	s.Parent, s.ShareCgroups = parent, true
	return s
}

func debug(parent, id, command string) containerizer.Spec {
	return containerizer.Spec{ID: id, Parent: parent, Debug: true, Stdin: true, Command: containerizer.Command{Shell: true, Value: command}}
}

func (r *rig) output(id string, replay bool) containerizer.Output {
	r.t.Helper()
	out, err := r.c.Output(r.t.Context(), id, replay)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _, _ = out.Stdout.Close(), out.Stderr.Close() })
	return out
}

// end waits for a container's end, confirms it, and returns the wait status.
func (r *rig) end(id string) int {
	r.t.Helper()
	exited := want[containerizer.Exited](r, id)
	if cleaned := want[containerizer.Cleaned](r, id); !exited.Known || cleaned.Err != nil {
		r.t.Errorf("%+v, %+v", exited, cleaned)
	}
	r.c.Destroy(r.t.Context(), id)
	return exited.WaitStatus
}

// exec runs a container that writes little to stderr, and returns stdout followed by stderr.
func (r *rig) exec(s containerizer.Spec) string {
	r.t.Helper()
	r.launch(s)
	out := r.output(s.ID, true)
	b, err := io.ReadAll(io.MultiReader(out.Stdout, out.Stderr))
	if err != nil {
		r.t.Fatal(err)
	}
	_, _ = out.Stdout.Close(), out.Stderr.Close()
	r.end(s.ID)
	return string(b)
}

func TestNestedCgroups(t *testing.T) {
	t.Parallel()
	r := withCgroups(t, cgroups.Config{LimitDevices: true})
	own, hog := r.nested("group", "own", "sleep 1000"), r.nested("group", "hog", "exec tail /dev/zero")
	own.ShareCgroups, hog.ShareCgroups = false, false
	r.launch(r.group("group"), r.nested("group", "shared", "sleep 1000"), own, hog)
	want[containerizer.Limited](r, "hog")
	r.end("hog")
	for parent, owner := range map[string]string{"shared": "group", "own": "own"} {
		const command = "cat /proc/self/cgroup"
		withInit := r.nested(parent, "input-"+parent, command)
		withInit.Stdin = true
		for _, s := range []containerizer.Spec{withInit, debug(parent, "debug-"+parent, command), r.nested(parent, "below-"+parent, command)} {
			if out := r.exec(s); r.countCgroups(out, owner) != len(r.cgroupsLeft()) {
				t.Errorf("%s is in %s", s.ID, out)
			}
		}
	}
	if err := r.c.Update(t.Context(), "group", r.confined("", "", 1000, 96000).Resources, nil, nil); err != nil {
		t.Fatal(err)
	}
	u, err := r.c.Usage(t.Context(), []string{"group", "own", "shared"})
	if err != nil || *u["group"].MemLimitBytes != (96+32)<<20 || *u["own"].MemLimitBytes != 32<<20 || *u["shared"].MemRSSBytes == 0 {
		t.Errorf("%+v, %v", u, err)
	}
	r.launch(r.nested("group", "last", "exec tail /dev/zero"))
	want[containerizer.Limited](r, "group")
	for _, id := range []string{"last", "own", "shared", "group"} {
		if status := r.end(id); status != 9 {
			t.Errorf("%s: status %d", id, status)
		}
	}
	if left := r.cgroupsLeft(); len(left) > 0 {
		t.Error("left:", left)
	}
}

// With version 2, a session starts with clone3, which its command can't use.
func TestNoUserNamespacesInNestedContainers(t *testing.T) {
	t.Parallel()
	const try = "busybox unshare -U true 2>/dev/null && echo can || echo cannot"
	r := withCgroups(t, cgroups.Config{})
	r.launch(r.group("group"))
	for id, wanted := range map[string]string{"usual": "cannot\n", "unconfined": "can\n"} {
		task := r.nested("group", id, try+"; sleep 1000")
		task.User, task.Linux.Unconfined = "nobody", id == "unconfined"
		r.launch(task)
		until(t, "its output", func() bool { return r.read(id, "stdout") != "" })
		if own, session := r.read(id, "stdout"), r.exec(debug(id, "in-"+id, try)); own != wanted || session != wanted {
			t.Errorf("%s: the task prints %q, and a session %q", id, own, session)
		}
	}
	for id, wanted := range map[string]string{"root": "cannot\n", "unconfined-root": "can\n"} {
		task, session := r.nested("group", id, "echo up; sleep 1000"), debug(id, "in-"+id, try)
		task.Linux.Unconfined, session.User = id != "root", "nobody"
		r.launch(task)
		until(t, "its output", func() bool { return r.read(id, "stdout") != "" })
		if got := r.exec(session); got != wanted {
			t.Errorf("%s: a session of nobody prints %q", id, got)
		}
	}
	r.c.Destroy(t.Context(), "group")
	for _, id := range []string{"usual", "unconfined", "root", "unconfined-root", "group"} {
		r.end(id)
	}
}

// A task can make the copying of its session's streams expensive, and keep the pages of its input with splice. The agent must pay for neither.
func TestContainerPaysForStreams(t *testing.T) {
	t.Parallel()
	r := withCgroups(t, cgroups.Config{})
	r.launch(r.confined("task", "sleep 1000", 500, 64000))
	pid := r.launch(debug("task", "session", "cat"))
	in, err := r.c.Input(t.Context(), "session")
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	out := r.output("session", true).Stdout
	const pieces, size = 40, 32 << 10
	for range pieces {
		if _, err := in.Write(make([]byte, size)); err != nil {
			t.Fatal(err)
		}
		if _, err := io.CopyN(io.Discard, out, size); err != nil {
			t.Fatal(err)
		}
	}
	paid := regexp.MustCompile(`(?m)^\d+:(cpu(,.*)?|memory):.*$`)
	if wantUnified {
		paid = regexp.MustCompile(`(?m)^0::.*$`)
	}
	threads, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/task/*")
	copiers := 0
	for _, thread := range threads {
		var read int
		counts, _ := os.ReadFile(thread + "/io")
		if _, _ = fmt.Sscanf(string(counts), "rchar: %d", &read); read < pieces*size/4 {
			continue
		}
		copiers++
		all, _ := os.ReadFile(thread + "/cgroup")
		for _, line := range paid.FindAllString(string(all), -1) {
			if !strings.HasSuffix(line, "/task") {
				t.Errorf("a thread that has copied %d bytes is in the cgroup %s", read, line)
			}
		}
	}
	if copiers == 0 {
		t.Error("no thread of mezzo-init has copied the streams")
	}
	r.c.Destroy(t.Context(), "task")
	r.end("session")
	r.end("task")
}

//go:build linux && !cgroups2

package linux_test

import (
	"io"
	"testing"

	"github.com/prometheus/procfs"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cgroups/cgroups"
)

// BenchmarkExec runs commands to their end in a container with an image.
func BenchmarkExec(b *testing.B) {
	r := withNames(b)
	r.launch(r.shell("image", "sleep 1000"))
	for n := 0; b.Loop(); n++ {
		r.exec(debug("image", itoa(n), "true"))
	}
}

// BenchmarkGroup starts groups of three tasks, and reports each task's share of the private memory of the group's mezzo-init.
func BenchmarkGroup(b *testing.B) {
	r := withCgroups(b, cgroups.Config{})
	for n := 0; b.Loop(); n++ {
		id := itoa(n)
		all := []containerizer.Spec{r.group(id)}
		for _, task := range []string{"a", "b", "c"} {
			all = append(all, r.nested(id, id+task, "exec sleep 1000"))
		}
		r.launch(all...)
		b.StopTimer()
		status, _ := r.c.Status(b.Context(), []string{id})
		p, _ := procfs.NewProc(status[id].Pid)
		memory, err := p.NewStatus()
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(memory.RssAnon)/3/(1<<20), "MiB/task")
		r.c.Destroy(b.Context(), id)
		for _, s := range all {
			r.end(s.ID)
		}
		b.StartTimer()
	}
}

// BenchmarkOutput reads what a command writes as fast as it can.
func BenchmarkOutput(b *testing.B) {
	const command = "dd if=/dev/zero bs=128k count=2048"
	for _, kind := range []string{"session", "task"} {
		b.Run(kind, func(b *testing.B) {
			r := newRig(b)
			r.launch(r.shell("parent", "sleep 1000"))
			b.SetBytes(256 << 20)
			for n := 0; b.Loop(); n++ {
				s := r.nested("parent", itoa(n), command)
				s.Debug = kind == "session"
				r.launch(s)
				if _, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, r.output(s.ID, true).Stdout, make([]byte, 256<<10)); err != nil {
					b.Fatal(err)
				}
				r.end(s.ID)
			}
		})
	}
}

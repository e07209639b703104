//go:build linux && !cgroups2

package linux_test

import (
	"maps"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const (
	// paddingBytes is just below what Linux allows for one argument or variable.
	paddingBytes = 120 << 10
	// keptBytes limits the heap's growth for a parent and its children. It allows for noise, but not for a copy of the padding.
	keptBytes = paddingBytes * 3 / 4
)

// The agent charges a fixed amount for each container, so the launcher must not keep the text that a tenant gives it. This test pads each text
// of a Spec in turn. It finds them by reflection, so it covers new fields too. The master and the agent have similar tests.
func TestLiveHeap(t *testing.T) { //nolint:paralleltest // it measures the heap
	r := withNames(t, func(c *launcher.Config) { c.Images = &isolator.ImageSettings{Folder: t.TempDir(), DownloadAttempts: 1} })
	r.keptFor(func() containerizer.Spec { return r.example("first", "") }) // it fills pools and tables
	all := texts("", reflect.TypeFor[containerizer.Spec]())
	for i, name := range slices.Sorted(maps.Keys(all)) {
		field := strings.Split(name, ".")[1]
		if slices.Contains([]string{"ID", "Parent", "Sandbox", "Socket", "Agent", "Framework", "Principal", "Executor", "Task", "Role"}, field) {
			continue // the agent chooses these, or the master limits their length
		}
		live, ended := r.keptFor(func() containerizer.Spec {
			s := r.example("c"+itoa(i), field)
			all[name](reflect.ValueOf(&s).Elem(), strings.Repeat("\x01", paddingBytes)) // JSON and %q make this character longer
			return s
		})
		if max(live, ended) > keptBytes {
			t.Errorf("Spec%s: the launcher keeps %d KiB after the launch, and %d KiB after the end", name, live>>10, ended>>10)
		}
	}
}

// example returns a Spec in which the field has a valid value, so that a launch gets as far as possible.
func (r *rig) example(id, field string) containerizer.Spec {
	s := r.shell(id, "exec sleep 1000 #")
	switch field {
	case "Probes":
		s.Probes = []containerizer.Probe{{Kind: containerizer.ProbeCommand, Command: containerizer.Command{Shell: true, Value: "true #"}}}
	case "URIs":
		s.URIs = []containerizer.URI{{Value: "/etc/hostname"}}
	case "LocalVolumes":
		s.LocalVolumes = []containerizer.LocalVolume{{SandboxPath: "from", Path: "to"}}
	case "Image":
		s.Image = &containerizer.Image{Name: "127.0.0.1:1/app"}
	case "ImageVolumes":
		s.ImageVolumes = []containerizer.ImageVolume{{Image: containerizer.Image{Name: "127.0.0.1:1/app"}, Path: "to"}}
	}
	return s
}

// keptFor runs a container with two ordinary ones inside. It returns how much the heap has grown after their launch and after their end.
// Like the agent, it keeps the events that report failures.
func (r *rig) keptFor(spec func() containerizer.Spec) (live, ended int) {
	before, parent := liveHeap(), spec()
	var ids []string
	var failures []containerizer.Failed
	defer runtime.KeepAlive(&failures)
	for _, s := range []containerizer.Spec{parent, r.nested(parent.ID, parent.ID+"a", "sleep 1000"), r.nested(parent.ID, parent.ID+"b", "sleep 1000")} {
		if r.c.Launch(r.t.Context(), s) == nil { // the parent may have failed already
			ids = append(ids, s.ID)
		}
	}
	for _, id := range ids {
		if failed, ok := r.next(id).(containerizer.Failed); ok {
			failures = append(failures, failed)
		}
	}
	live = keptSince(before)
	_ = r.c.Kill(r.t.Context(), ids[0], syscall.SIGKILL)
	for _, id := range ids {
		for cleaned := false; !cleaned; {
			_, cleaned = r.next(id).(containerizer.Cleaned)
		}
		defer r.c.Destroy(r.t.Context(), id)
	}
	return live, keptSince(before)
}

// keptSince returns how much the heap has grown. If that's too much, it measures again for a while: a launch can report a failed
// pull before the image's description has been freed.
func keptSince(before int) int {
	for deadline := time.Now().Add(5 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		if kept := liveHeap() - before; kept <= keptBytes || time.Now().After(deadline) {
			return kept
		}
	}
}

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the first one only empties pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// pad appends text to one place in a value. It creates what is missing on the way there.
type pad func(v reflect.Value, text string)

// texts returns a pad for each string and byte slice in a type, by its path.
func texts(name string, t reflect.Type) map[string]pad {
	all := map[string]pad{}
	inside := func(name string, t reflect.Type, enter func(v reflect.Value, text string, inner pad)) {
		for name, inner := range texts(name, t) {
			all[name] = func(v reflect.Value, text string) { enter(v, text, inner) }
		}
	}
	switch kind := t.Kind(); {
	case kind == reflect.String:
		all[name] = func(v reflect.Value, text string) { v.SetString(v.String() + text) }
	case t == reflect.TypeFor[[]byte]():
		all[name] = func(v reflect.Value, text string) { v.SetBytes([]byte(text)) }
	case kind == reflect.Pointer:
		inside(name, t.Elem(), func(v reflect.Value, text string, inner pad) {
			if v.IsNil() {
				v.Set(reflect.New(t.Elem()))
			}
			inner(v.Elem(), text)
		})
	case kind == reflect.Slice:
		inside(name, t.Elem(), func(v reflect.Value, text string, inner pad) {
			if v.Len() == 0 {
				v.Set(reflect.MakeSlice(t, 1, 1))
			}
			inner(v.Index(0), text)
		})
	case kind == reflect.Map:
		for i, part := range []reflect.Type{t.Key(), t.Elem()} {
			inside(name+[]string{".key", ".value"}[i], part, func(v reflect.Value, text string, inner pad) {
				entry := []reflect.Value{reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()}
				inner(entry[i], text)
				v.Set(reflect.MakeMap(t))
				v.SetMapIndex(entry[0], entry[1])
			})
		}
	case kind == reflect.Struct:
		for f := range t.Fields() {
			if f.IsExported() {
				inside(name+"."+f.Name, f.Type, func(v reflect.Value, text string, inner pad) { inner(v.FieldByIndex(f.Index), text) })
			}
		}
	}
	return all
}

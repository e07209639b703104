//go:build windows

package hcs

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Whichever call fails, the message says what was being done, nothing is left, and the next launch works.
func TestFailures(t *testing.T) {
	t.Parallel()
	r := start(t, `{}`)
	const diskFull = 0x80070070
	for _, c := range [][2]string{
		{"ProcessBaseImage", "unpack layer 1 of 3"},
		{"ImportLayer", "unpack layer 2 of 3"},
		{"CreateSandboxLayer", "make the container's disk"},
		{"ActivateLayer", "mount the container's disk"},
		{"PrepareLayer", "mount the container's disk"},
		{"HcsCreateComputeSystem", "start the container"},
		{"HcsStartComputeSystem", "start the container"},
		{"HcsCreateProcess", "execute 'cmd"},
	} {
		undo := r.fail(c[0], diskFull)
		r.script(c[0], "rem").refused(c[1], "Disk full")
		undo()
	}
	stranger := r.script("stranger", "rem")
	stranger.Spec.Image.User = "nobody"
	stranger.refused("as nobody")

	k := r.script("busy", "rem")
	check(t, k.launch())
	undo := r.fail("HcsDestroyLayer", 0x80070020)
	refusal(t, r.Cleanup(t.Context(), isolator.CleanupRequest{Container: k.id}), "remove layer", "Sharing violation")
	before := r.calls("HcsDestroyLayer")
	cleaned := make(chan error)
	go func() { cleaned <- r.Cleanup(t.Context(), isolator.CleanupRequest{Container: k.id}) }()
	until(t, "the disk can't be removed", func() bool { return r.calls("HcsDestroyLayer") > before })
	undo()
	if <-cleaned != nil { // it has given up before undo
		k.cleanUp()
	}
	r.checkEmpty(r.data)

	r.image = r.store(version(build), archive("Files", "Files/../../escaped=1", `C:/escaped=1`))
	r.script("hostile", "rem").refused("unpack layer 1 of 1")
}

// hcsshim and Windows write their own files next to those of a layer, and would follow a link there.
func TestLinksInLayers(t *testing.T) {
	t.Parallel()
	r := start(t, `{}`)
	victim := cluster.Write(t, r.dir, "victim", "safe")
	for n, links := range [][]string{
		{"bcd.bak->" + victim},
		{`Files\..\bcd.bak->` + victim},
		{"Files/link->" + victim, "bcd.bak=>Files/link"},
		{"Hives->" + r.dir},
		{"UtilityVM/SystemTemplate.vhdx->" + victim},
	} {
		r.image = r.store(version(build), archive(slices.Concat([]string{"Files", "UtilityVM"}, links, []string{
			"UtilityVM/Files", "UtilityVM/Files/EFI", "UtilityVM/Files/EFI/Microsoft", "UtilityVM/Files/EFI/Microsoft/Boot",
			"UtilityVM/Files/EFI/Microsoft/Boot/BCD=changed",
		})...))
		r.script(fmt.Sprint("hostile", n), "rem").refused("is a link outside of the container's files")
		expect(t, "the machine's file", read(victim), "safe")
	}
	r.image = r.store(version(build), archive("Files", "Files/Windows", fmt.Sprint("Files/Windows/build=", build), `Files/link->C:\Users`,
		"UtilityVM", "UtilityVM/Files", `UtilityVM/Files/link->C:\Users`))
	r.script("honest", "rem").finish(0)
}

// A container outlives the plugin with its output and exit code. It ends with its holder, and if the agent doesn't know it.
func TestPluginKilled(t *testing.T) {
	t.Parallel()
	r := start(t, `{}`)
	ends, held, forgotten := r.task("ends", acting("wait")...), r.task("held", acting("wait")...), r.task("forgotten", acting("wait")...)
	ending, holding, left := ends.running(), held.running(), forgotten.running()
	r.killPlugin()
	cluster.Write(t, ends.Spec.Sandbox, "done", "")
	expect(t, "the exit status", ends.wait(), exited(3))
	expect(t, "stdout", read(ends.file("stdout")), fmt.Sprint(ending.PID, "\ndone\n"))
	check(t, r.Start(t.Context(), isolator.StartRequest{Container: held.id}))
	expect(t, "commands", r.calls("HcsCreateProcess"), 3)
	expect(t, "the others run", holding.Running() && left.Running(), true)

	held.holder().Kill()
	expect(t, "the exit status without a holder", held.wait(), isolator.ExitStatus{})
	holding.Wait()

	unknown, err := r.Recover(t.Context(), isolator.RecoverRequest{Instance: r.instance, Containers: []isolator.Container{ends.id, held.id}})
	if err != nil || len(unknown) != 1 || unknown[0].ID != "forgotten" {
		t.Fatal(unknown, err)
	}
	holder := forgotten.holder()
	for _, k := range []*task{ends, held, forgotten} {
		k.cleanUp()
	}
	expect(t, "the holder runs", holder.Running(), false)
	left.Wait()
	r.checkEmpty(r.data)
}

// Wherever the plugin is killed in a launch, the next process finishes it, and the command runs once.
func TestKilledWhileLaunching(t *testing.T) {
	t.Parallel()
	for _, function := range []string{"ImportLayer", "PrepareLayer", "HcsStartComputeSystem", "HcsCreateProcess"} {
		t.Run(function, func(t *testing.T) {
			t.Parallel()
			r := start(t, `{}`)
			k, hold := r.script("task", `type C:\app\version`), cluster.Write(t, r.dir, "hold-"+function, "")
			begun := make(chan error, 1)
			go func() {
				err := k.begin()
				for err != nil && !sdk.CodeOf(err).Final() && t.Context().Err() == nil { // as the agent does
					err = k.begin()
				}
				begun <- err
			}()
			until(t, "the call is made", func() bool { return cluster.Exists(r.path("held-" + function)) })
			r.killPlugin()
			remove(t, hold)
			check(t, <-begun)
			expect(t, "the exit status", k.wait(), exited(0))
			expect(t, "stdout", read(k.file("stdout")), "3")
			expect(t, "containers", r.calls("HcsCreateComputeSystem"), 1)
			k.cleanUp()
			r.checkEmpty(r.data)
		})
	}
}

// Layers are removed when the agent has removed their archives, and those below them stay.
func TestLayersAreCollected(t *testing.T) {
	t.Parallel()
	r := start(t, `{}`)
	r.script("first", "rem").finish(0)
	remove(t, r.image.Options[1])
	copied := cluster.Write(t, r.data, `layers\tmp\left`, "from a process that was killed")
	r.killPlugin() // the next one looks at once
	until(t, "one layer and its record are left", func() bool {
		left, _ := filepath.Glob(filepath.Join(r.data, `layers\????????*`))
		return len(left) == 2 && !cluster.Exists(copied)
	})
	r.image.Options = r.image.Options[:1]
	expect(t, "stdout", r.script("second", `type C:\app\version`).finish(0), "1")
	expect(t, "unpacked base layers", r.calls("ProcessBaseImage"), 1)
}
